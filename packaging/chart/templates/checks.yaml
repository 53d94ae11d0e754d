{{- /* Refuses what values.schema.json cannot check or explain, before anything is changed. Creates no object. */}}

{{- with .Values.postgres }}
  {{- if regexMatch "://[^@/]*:.*@|password=" (.url | default "") }}
    {{- fail "postgres.url has a password. Put it into a Secret, and name that in postgres.passwordSecret.name." }}
  {{- else if and .url (not (regexMatch `^postgres(ql)?://[^@/\s]+@[^@/?\s]+/[\w-]+(\?\S*)?$` .url)) }}
    {{- fail "postgres.url must look like postgres://USER@HOST:5432/NAME. Parameters such as ?sslmode=require may follow." }}
  {{- else if contains "dbname=" (.url | default "") }}
    {{- fail "postgres.url has the parameter dbname. Write the name only after the host: postgres://USER@HOST:5432/NAME." }}
  {{- else if ne (empty .url) (empty .passwordSecret.name) }}
    {{- fail "For your own PostgreSQL, set both postgres.url and postgres.passwordSecret.name." }}
  {{- end }}
{{- end }}

{{- with .Values.maxRoundTrip }}
  {{- $ms := mulf (regexFind "[0-9.]+" .) (hasSuffix "ms" . | ternary 1 1000) }}
  {{- if or (lt $ms 1.0) (gt $ms 2000.0) }}
    {{- fail "maxRoundTrip must be from 1ms to 2s." }}
  {{- end }}
{{- end }}

{{- $reserved := list
  "INSTANCE" "LISTEN" "ALLOWED_HOSTS" "DATABASE_URL" "PGPASSWORD" "STOP_DELAY_MS" "(INVENTORY|BILLING|CHECKOUT|GATEWAY|LOCK)_URLS?"
  "EMBED_LOCK_NODE.*" "LOCK_NODE_(MEMBERS|BOOTSTRAP|DATA_DIR|MAX_ROUND_TRIP|.*_ADDR)" "(LOCK|PRESENTER).*_(TOKEN|SECRET)(_FILE)?" }}
{{- range $name, $_ := .Values.env }}
  {{- if not (regexMatch "^[A-Z][A-Z0-9_]*$" $name) }}
    {{- fail (printf "env has the name %q. Write it in capitals, such as RUST_LOG." $name) }}
  {{- else if regexMatch (printf "^(%s)$" (join "|" $reserved)) $name }}
    {{- fail (printf "The chart sets %s itself, so remove it from env. See values.yaml for allowedHosts, maxRoundTrip and postgres." $name) }}
  {{- end }}
{{- end }}

{{- $secret := lookup "v1" "Secret" .Release.Namespace "last-ticket" }}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" .Release.Name $secret }}
{{- if ne $owner .Release.Name }}
  {{- fail (printf "This namespace has the shop %q or its data. Use that release name, or another namespace." $owner) }}
{{- end }}
{{- if and (not $secret) (not .Values.existingSecret) (not .Values.postgres.url) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "data-postgres-1") }}
  {{- fail "The volume data-postgres-1 exists, but the Secret last-ticket with its password is gone. Restore the Secret, name yours in existingSecret, or use another namespace." }}
{{- end }}

{{- /* A rolling update would run two versions on one database. A tag can get a new image, so the chart's version counts too. */}}
{{- $wanted := printf "%s (chart %s)" .Values.image .Chart.AppVersion }}
{{- range $name, $kind := dict "inventory" "StatefulSet" "billing" "StatefulSet" "checkout" "StatefulSet" "gateway" "Deployment" "front-door" "Deployment" }}
  {{- $workload := lookup "apps/v1" $kind $.Release.Namespace $name }}
  {{- $labels := dig "metadata" "labels" dict $workload }}
  {{- if eq (get $labels "app.kubernetes.io/name") "last-ticket" }}
    {{- range $workload.spec.template.spec.containers }}
      {{- $deployed := printf "%s (chart %s)" .image (get $labels "app.kubernetes.io/version") }}
      {{- if and (eq .name $name) (ne $deployed $wanted) }}
        {{- $stop := "kubectl delete statefulset/{inventory,billing,checkout} deployment/{gateway,front-door} --cascade=foreground --ignore-not-found" }}
        {{- fail (printf "%s is deployed with %s, and a rolling update to %s would mix two versions. Stop the shop, which keeps its data, then back it up and retry. To stop it: %s -n %s" $name $deployed $wanted $stop $.Release.Namespace) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
