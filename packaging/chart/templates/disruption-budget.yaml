# The lock cluster needs two of its three members, so `kubectl drain` may evict only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lock-majority
  labels: {{- include "last-ticket.labels" . | nindent 4 }}
spec:
  minAvailable: 2
  selector:
    matchExpressions:
      - {key: statefulset.kubernetes.io/pod-name, operator: In, values: [inventory-1, billing-1, checkout-1]}
