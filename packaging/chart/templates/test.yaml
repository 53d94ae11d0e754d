# `helm test`: two buyers want the last ticket, and exactly one must get it.
apiVersion: v1
kind: Pod
metadata:
  name: last-ticket-test
  labels: {{- include "last-ticket.selector" "test" | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation # the pod stays until the next test, for `helm test --logs`
spec:
  {{- include "last-ticket.pod" 10001 | nindent 2 }}
  restartPolicy: Never
  initContainers:
    {{- include "last-ticket.waitForShop" . | nindent 4 }}
  containers:
    - name: buyers
      command: [loadtest, run, /scripts/last-ticket.js, --quiet, --env=SEATS=1, --env=BUYERS=2]
      {{- include "last-ticket.loadtest" . | nindent 6 }}
