{{- /* After `helm upgrade --reuse-values` from an older chart, the value is missing. The policies then stay. */}}
{{- if dig "enabled" true (.Values.networkPolicy | default dict) -}}
# The services trust their callers, so only the shop's own pods may call them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: last-ticket
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: last-ticket}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: last-ticket}
    {{- with .Values.prometheusNamespace }}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote . }}}
      ports:
        - port: http
        - port: lock-clients
    {{- end }}
---
# Any client may call the box office.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: front-door
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "last-ticket.selector" "front-door" | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8080
{{- end }}
