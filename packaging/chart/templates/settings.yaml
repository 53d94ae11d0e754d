# The variables of all programs. Each program reads only those that it needs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: last-ticket
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
data:
  # With dns+, a caller finds the pods behind a Service, and spreads its requests over them.
  CHECKOUT_URLS: dns+http://checkout.{{ .Release.Namespace }}.svc:8101
  INVENTORY_URLS: dns+http://inventory.{{ .Release.Namespace }}.svc:8201
  BILLING_URLS: dns+http://billing.{{ .Release.Namespace }}.svc:8301
  GATEWAY_URLS: dns+http://gateway.{{ .Release.Namespace }}.svc:8401 # for billing
  GATEWAY_URL: dns+http://gateway.{{ .Release.Namespace }}.svc:8401 # for the box office

  LOCK_URLS: http://lock-1:8501,http://lock-2:8501,http://lock-3:8501
  LOCK_NODE_MEMBERS: 1=lock-1:8601,lock-1:8501 2=lock-2:8601,lock-2:8501 3=lock-3:8601,lock-3:8501
  LOCK_NODE_CLIENT_ADDR: 0.0.0.0:8501
  LOCK_NODE_PEER_ADDR: 0.0.0.0:8601
  LOCK_NODE_DATA_DIR: /data
  LOCK_NODE_BOOTSTRAP: "true"
  {{- with .Values.maxRoundTrip }}
  LOCK_NODE_MAX_ROUND_TRIP: {{ quote . }}
  {{- end }}

  # After SIGTERM, a program keeps serving for this long, while its callers move to other pods. It needs no preStop hook.
  STOP_DELAY_MS: "3000"
  {{- with .Values.env }}
  {{- include "last-ticket.strings" . | nindent 2 }}
  {{- end }}
