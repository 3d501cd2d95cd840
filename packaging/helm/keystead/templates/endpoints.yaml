{{- /* Completes the profiles whose Secrets Helm does not generate. */}}
{{- if ne (include "keystead.issuer" .) "helm" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "keystead.name" . }}-endpoints
  labels: {{- include "keystead.labels" (list . "certificate") | nindent 4 }}
data:
  endpoints: {{ include "keystead.endpoints" . | quote }}
{{- end }}
