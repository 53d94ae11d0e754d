{{/* The labels of each object. A selector uses the name and the component, because a namespace has only one shop. */}}
{{- define "last-ticket.labels" -}}
app.kubernetes.io/name: last-ticket
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The labels of the pods of one component. Takes its name. */}}
{{- define "last-ticket.selector" -}}
app.kubernetes.io/name: last-ticket
app.kubernetes.io/component: {{ . }}
{{- end }}

{{/* The name of the Secret with the tokens, in quotes. */}}
{{- define "last-ticket.secret" -}}
{{ .Values.existingSecret | default "last-ticket" | quote }}
{{- end }}

{{/* Writes a map with its values as strings, and leaves out null. Without toJson, the number 3600000 would become "3.6e+06". */}}
{{- define "last-ticket.strings" -}}
{{- $strings := dict }}
{{- range $name, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $strings $name (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- end }}
{{- with $strings }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The annotations of a pod that reads the ConfigMap. The checksum restarts the pod when a setting changes. */}}
{{- define "last-ticket.annotations" -}}
{{- $checksum := include (print .Template.BasePath "/settings.yaml") . | sha256sum }}
{{- include "last-ticket.strings" (merge (dict "checksum/settings" $checksum) (.Values.podAnnotations | default dict)) }}
{{- end }}

{{/* What all pods have in common. Takes the id of the image's user. */}}
{{- define "last-ticket.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: {{ . }}
  runAsGroup: {{ . }}
  fsGroup: {{ . }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* What all containers have in common. */}}
{{- define "last-ticket.container" -}}
resources: {{- toYaml .Values.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The probes of a program of the shop. Takes the path for readiness. */}}
{{- define "last-ticket.probes" -}}
startupProbe: # a service waits up to two minutes for PostgreSQL before it opens its port
  httpGet: {path: /healthz, port: http}
  periodSeconds: 1
  failureThreshold: 180
livenessProbe:
  httpGet: {path: /healthz, port: http}
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: {{ . }}, port: http}
  periodSeconds: 2
  timeoutSeconds: 5
{{- end }}

{{/* The variables for the database of a service. Takes a list: the root context, and the name of the service. */}}
{{- define "last-ticket.database" -}}
{{- $postgres := (first .).Values.postgres }}
{{- $url := $postgres.url | default "postgres://last_ticket@postgres:5432/shop" }}
{{- $parameters := regexFind "[?].*" $url -}}
- name: DATABASE_URL
  value: {{ printf "%s_%s%s" (trimSuffix $parameters $url) (last .) $parameters | quote }}
- name: PGPASSWORD
  {{- if $postgres.url }}
  valueFrom: {secretKeyRef: {{ toJson $postgres.passwordSecret }}}
  {{- else }}
  valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" (first .) }}, key: postgres}}
  {{- end }}
{{- end }}

{{/* A container that runs `loadtest` against the box office. */}}
{{- define "last-ticket.loadtest" -}}
image: {{ .Values.image | quote }}
env:
  - {name: BASE_URL, value: "http://front-door:8080"}
  - name: PRESENTER_TOKEN
    valueFrom: {secretKeyRef: {name: {{ include "last-ticket.secret" $ }}, key: presenter}}
{{ include "last-ticket.container" . }}
{{- end }}

{{/* An init container that ends when the shop can sell. */}}
{{- define "last-ticket.waitForShop" -}}
- name: ready
  command: [loadtest, run, /scripts/ready.js, --quiet, --no-summary]
  {{- include "last-ticket.loadtest" . | nindent 2 }}
{{- end }}
