# The card gateway, which simulates the company that charges the cards.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  replicas: 1
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{- include "last-ticket.selector" "gateway" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "last-ticket.selector" "gateway" | nindent 8 }}
      annotations: {{- include "last-ticket.annotations" . | nindent 8 }}
    spec:
      {{- include "last-ticket.pod" 10001 | nindent 6 }}
      containers:
        - name: gateway
          image: {{ .Values.image | quote }}
          command: [last-ticket, gateway]
          envFrom:
            - configMapRef: {name: last-ticket}
          env:
            - name: INSTANCE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: LISTEN, value: "0.0.0.0:8401"}
            - {name: ALLOWED_HOSTS, value: "gateway.{{ .Release.Namespace }}.svc"}
            {{- include "last-ticket.database" (list $ "gateway") | nindent 12 }}
          ports:
            - {name: http, containerPort: 8401}
          {{- include "last-ticket.probes" "/readyz" | nindent 10 }}
          {{- include "last-ticket.container" . | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true # the callers check readiness themselves
  selector: {{- include "last-ticket.selector" "gateway" | nindent 4 }}
  ports:
    - {name: http, port: 8401, targetPort: http}
