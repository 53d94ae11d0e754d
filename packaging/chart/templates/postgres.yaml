{{- if not .Values.postgres.url -}}
# One PostgreSQL for the four databases, without a standby or backups.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: postgres
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: postgres
  ordinals: {start: 1}
  podManagementPolicy: Parallel # so that an upgrade also replaces a pod that cannot start
  selector:
    matchLabels: {{- include "last-ticket.selector" "postgres" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "last-ticket.selector" "postgres" | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- include "last-ticket.strings" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "last-ticket.pod" 999 | nindent 6 }}
      containers:
        - name: postgres
          image: {{ .Values.postgres.image | quote }}
          args: [postgres, -c, max_connections=250] # 7 for each pod, with 10 pods of each service
          env:
            - {name: POSTGRES_USER, value: last_ticket}
            - {name: POSTGRES_DB, value: postgres}
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: postgres}}
            # PostgreSQL must own its folder, and the volume itself belongs to root.
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
          ports:
            - {name: postgres, containerPort: 5432}
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: socket, mountPath: /var/run/postgresql}
            - {name: tmp, mountPath: /tmp}
          readinessProbe:
            exec:
              command: [pg_isready, --host=127.0.0.1, --username=last_ticket, --dbname=postgres]
            periodSeconds: 5
            timeoutSeconds: 5
          {{- include "last-ticket.container" . | nindent 10 }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 4Gi}}
---
apiVersion: v1
kind: Service
metadata:
  name: postgres
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  selector: {{- include "last-ticket.selector" "postgres" | nindent 4 }}
  ports:
    - {name: postgres, port: 5432, targetPort: postgres}
{{- end }}
