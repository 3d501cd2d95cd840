{{- $labels := include "keystead.labels" (list . "member") }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "keystead.name" . }}
  labels: {{- $labels | nindent 4 }}
spec:
  # During a scale-down, the preStop hook keeps an evicted member running while the quorum needs it.
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
