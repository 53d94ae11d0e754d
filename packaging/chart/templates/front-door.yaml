{{- $name := print "front-door." .Release.Namespace }}
{{- $hosts := list "front-door" $name (print $name ".svc") (print $name ".svc.cluster.local") -}}
# The box office: the page and the public API.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front-door
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  replicas: 1 # it keeps the state of the talk in memory
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{- include "last-ticket.selector" "front-door" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "last-ticket.selector" "front-door" | nindent 8 }}
      annotations: {{- include "last-ticket.annotations" . | nindent 8 }}
    spec:
      {{- include "last-ticket.pod" 10001 | nindent 6 }}
      containers:
        - name: front-door
          image: {{ .Values.image | quote }}
          command: [last-ticket, boxoffice]
          envFrom:
            - configMapRef: {name: last-ticket}
          env:
            - name: INSTANCE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: LISTEN, value: "0.0.0.0:8080"}
            - name: ALLOWED_HOSTS
              value: {{ concat $hosts (.Values.allowedHosts | default list) | join "," }}
            - name: PRESENTER_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: presenter}}
            - name: LOCK_CLIENT_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: lock-clients}}
          ports:
            - {name: http, containerPort: 8080}
          # Not /readyz: the page must stay reachable while the shop cannot sell, because it shows why.
          {{- include "last-ticket.probes" "/healthz" | nindent 10 }}
          {{- include "last-ticket.container" . | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata:
  name: front-door
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  selector: {{- include "last-ticket.selector" "front-door" | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
