# One budget for all zones: a shard's replicas are in different zones, so two evictions could take its quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: domicile
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "domicile.selector" . | nindent 6 }}
