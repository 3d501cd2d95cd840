{{- $labels := include "keystead.labels" (list . "member") }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "keystead.name" . }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
