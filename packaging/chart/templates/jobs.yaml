# These CronJobs never start by themselves. They are templates for `kubectl create job NAME --from=cronjob/NAME`.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: compare
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels: {{- include "last-ticket.selector" "compare" | nindent 12 }}
          annotations: {kubectl.kubernetes.io/default-container: compare}
        spec:
          {{- include "last-ticket.pod" 10001 | nindent 10 }}
          restartPolicy: Never
          initContainers:
            {{- include "last-ticket.waitForShop" . | nindent 12 }}
            - name: compare
              command: [loadtest, compare, --quick, --target=$(BASE_URL), --out=/report]
              volumeMounts:
                - {name: report, mountPath: /report}
              {{- include "last-ticket.loadtest" . | nindent 14 }}
          containers:
            - name: report # no file can be copied from a finished pod, but its logs can be read
              image: {{ .Values.image | quote }}
              command: [cat, /report/report.html]
              volumeMounts:
                - {name: report, mountPath: /report}
              {{- include "last-ticket.container" . | nindent 14 }}
          volumes:
            - {name: report, emptyDir: {}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: sale
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels: {{- include "last-ticket.selector" "sale" | nindent 12 }}
          annotations: {kubectl.kubernetes.io/default-container: sale}
        spec:
          {{- include "last-ticket.pod" 10001 | nindent 10 }}
          restartPolicy: Never
          initContainers:
            {{- include "last-ticket.waitForShop" . | nindent 12 }}
          containers:
            - name: sale
              command: [loadtest, run, /scripts/steady-buyers.js, --quiet]
              {{- include "last-ticket.loadtest" . | nindent 14 }}
