{{- if not .Values.existingSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace "last-ticket" -}}
# Random at the first installation, and then kept. It outlives `helm uninstall` like the volumes, whose data needs it.
apiVersion: v1
kind: Secret
metadata:
  name: last-ticket
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- range list "presenter" "postgres" "lock-peers" "lock-clients" "lock-admin" }}
  {{ . }}: {{ dig "data" . (randAlphaNum 40 | b64enc) $existing | quote }}
  {{- end }}
{{- end }}
