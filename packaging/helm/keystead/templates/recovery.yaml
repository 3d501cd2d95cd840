{{- /* Takes (list ROOT MEMBER). */}}
{{- define "keystead.recoveryPod" -}}
{{- $root := first . -}}
metadata:
  {{- include "keystead.podMetadata" (list $root "recovery") | nindent 2 }}
spec:
  {{- include "keystead.pod" $root | nindent 2 }}
  containers:
    - name: recover
      {{- include "keystead.container" $root | nindent 6 }}
      args: [recover, --data-dir=/var/lib/keystead/data, --yes]
      resources: {{ toJson $root.Values.resources }}
      volumeMounts: [{ name: data, mountPath: /var/lib/keystead }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data-{{ last . }} } }]
{{- end -}}

{{- $name := include "keystead.name" . }}
# For each member, the `--overrides` of a `kubectl run` that recovers it after quorum loss. A recovery must act only once,
# so no value of the chart starts one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-recovery
  labels: {{- include "keystead.labels" (list . "recovery") | nindent 4 }}
data:
  {{- range until 5 }}
  {{- $member := printf "%s-%d" $name . }}
  {{ $member }}: {{ include "keystead.recoveryPod" (list $ $member) | fromYaml | toJson | quote }}
  {{- end }}
