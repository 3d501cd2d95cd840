{{- if .Values.podMonitor.enabled }}
{{- /* etcd's dashboard and alerts, and those in packaging/, select these job names. */}}
{{- $jobs := dict "member" "etcd" "backup" "keystead-backup" }}
{{- if (.Values.dns).enabled }}{{ $_ := set $jobs "dns" "keystead-dns" }}{{ end }}
{{- if (.Values.xds).enabled }}{{ $_ := set $jobs "xds" "keystead-xds" }}{{ end }}
{{- range $component, $job := $jobs }}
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
