{{- if .Values.podMonitor.enabled }}
{{- /* etcd's dashboard and alerts, and those in packaging/, select these job names. */}}
{{- range $component, $job := dict "member" "etcd" "backup" "keystead-backup" }}
{{- $labels := include "keystead.labels" (list $ $component) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "keystead.name" $ }}-{{ $component }}
  labels: {{- merge (fromYaml $labels) $.Values.podMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
{{- end }}
{{- end }}
