{{- if (.Values.networkPolicy).enabled }}
{{- $labels := include "keystead.labels" (list . "member") }}
{{- /* The pods of all components. A recovery would take members that it cannot reach for lost. */}}
{{- $own := dict "matchLabels" (omit (fromYaml $labels) "app.kubernetes.io/component") }}
{{- $namespace := list (dict "podSelector" dict) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "keystead.name" . }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector: {{ toJson $own }}
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: {{ toJson $own }} }]
      ports: [{ port: 2379 }, { port: 2380 }]
    - from: {{ .Values.networkPolicy.clients | default $namespace | toJson }}
      ports:
        - { port: 2379 }
        {{- if (.Values.dns).enabled }}
        - { port: 8600, protocol: UDP }
        - { port: 8600, protocol: TCP }
        {{- end }}
        {{- if (.Values.xds).enabled }}
        - { port: 8602 }
        {{- end }}
    - from: {{ .Values.networkPolicy.metrics | default $namespace | toJson }}
      ports: [{ port: 2381 }]
{{- end }}
