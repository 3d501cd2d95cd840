{{- /*
The initial members of a release with one replica. After `helm rollback` or `helm template`, its cluster may be larger, and
an empty pod 0 must not bootstrap another. So a larger release leaves a record, which overrides the single member. The
record is a hook, because Helm neither reverts nor deletes those: it lasts as the volumes do.
*/}}
{{- $name := include "keystead.name" . }}
{{- $labels := include "keystead.labels" (list . "member") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-single
  labels: {{- $labels | nindent 4 }}
data:
  INITIAL_CLUSTER: {{ include "keystead.initialCluster" (list . 1) | quote }}

{{- $isReplicated := gt (int .Values.replicas) 1 }}
{{- /* A new installation clears the record of an earlier one whose other volumes are gone. */}}
{{- $isObsolete := and (not $isReplicated) .Release.IsInstall (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-replicated")) }}
{{- range untilStep 1 5 1 }}
{{- $isObsolete = and $isObsolete (not (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .))) }}
{{- end }}
{{- if or $isReplicated $isObsolete }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-replicated
  labels: {{- $labels | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
{{- if $isReplicated }}
data:
  INITIAL_CLUSTER: {{ include "keystead.initialCluster" (list . 3) | quote }}
{{- end }}
{{- end }}
