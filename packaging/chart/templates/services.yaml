{{- /* Inventory, billing and checkout. Pod 1 of each hosts a member of the lock cluster. */}}
{{- range list
  (dict "name" "inventory" "port" 8201 "member" 1)
  (dict "name" "billing" "port" 8301 "member" 2)
  (dict "name" "checkout" "port" 8101 "member" 3)
}}
{{- $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace .name }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
  labels: {{- include "last-ticket.labels" $ | nindent 4 }}
spec:
  replicas: {{ get $.Values.replicas .name | default (dig "spec" "replicas" 2 $running) }}
  serviceName: {{ .name }}
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  minReadySeconds: 5 # the callers find a new pod before the next one stops
  selector:
    matchLabels: {{- include "last-ticket.selector" .name | nindent 6 }}
  template:
    metadata:
      labels: {{- include "last-ticket.selector" .name | nindent 8 }}
      annotations: {{- include "last-ticket.annotations" $ | nindent 8 }}
    spec:
      {{- include "last-ticket.pod" 10001 | nindent 6 }}
      affinity:
        podAntiAffinity: # pods with the same number prefer different nodes, and the three members have the number 1
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                matchLabelKeys: [apps.kubernetes.io/pod-index]
                labelSelector:
                  matchExpressions:
                    - {key: app.kubernetes.io/component, operator: In, values: [inventory, billing, checkout]}
      containers:
        - name: {{ .name }}
          image: {{ $.Values.image | quote }}
          command: [last-ticket, {{ .name }}]
          envFrom:
            - configMapRef: {name: last-ticket}
          env:
            - name: INSTANCE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: LISTEN, value: "0.0.0.0:{{ .port }}"}
            - {name: ALLOWED_HOSTS, value: "{{ .name }}.{{ $.Release.Namespace }}.svc"}
            {{- include "last-ticket.database" (list $ .name) | nindent 12 }}
            - {name: EMBED_LOCK_NODE, value: "{{ .member }}"}
            - {name: EMBED_LOCK_NODE_IN, value: "{{ .name }}-1"}
            - name: LOCK_NODE_PEER_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: lock-peers}}
            - name: LOCK_NODE_CLIENT_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: lock-clients}}
            - name: LOCK_NODE_ADMIN_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: lock-admin}}
            - name: LOCK_ADMIN_TOKEN # for `kubectl exec POD -- lockctl`
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: lock-admin}}
          ports:
            - {name: http, containerPort: {{ .port }}}
            - {name: lock-clients, containerPort: 8501}
            - {name: lock-peers, containerPort: 8601}
          volumeMounts:
            - {name: data, mountPath: /data}
          {{- include "last-ticket.probes" "/readyz" | nindent 10 }}
          {{- include "last-ticket.container" $ | nindent 10 }}
  volumeClaimTemplates: # each pod gets a volume, but only a member writes to it
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  labels: {{- include "last-ticket.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true # the callers check readiness themselves, and the page also shows pods that are not ready
  selector: {{- include "last-ticket.selector" .name | nindent 4 }}
  ports:
    - {name: http, port: {{ .port }}, targetPort: http}
---
# The address of a member. It is not headless, because DNS caches would keep the address of a deleted pod.
apiVersion: v1
kind: Service
metadata:
  name: lock-{{ .member }}
  labels: {{- include "last-ticket.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true # no pod is ready until the members have reached each other
  selector:
    statefulset.kubernetes.io/pod-name: {{ .name }}-1
  ports:
    - {name: http, port: 8501, targetPort: lock-clients}
    - {name: peers, port: 8601, targetPort: lock-peers}
{{- end }}
