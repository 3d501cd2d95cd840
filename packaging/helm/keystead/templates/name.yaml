{{- /* Records the name of the StatefulSet where no value can move it, and refuses to change it. */}}
{{- $name := include "keystead.name" . }}
{{- $record := printf "%s.%s-name" .Release.Name .Chart.Name | lower | replace "_" "-" }}
{{- $recorded := lookup "v1" "ConfigMap" .Release.Namespace $record | dig "data" "name" $name }}
{{- if and (ne $recorded $name) (include "keystead.isInstalled" (list . $recorded)) }}
{{- fail (printf "renaming %s to %s would start an empty cluster; set nameOverride and fullnameOverride as at the installation" $recorded $name) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $record }}
  labels: {{- include "keystead.labels" (list . "member") | nindent 4 }}
data:
  name: {{ quote $name }}
