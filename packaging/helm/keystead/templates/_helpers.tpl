{{/*
`helm upgrade --reuse-values` keeps the defaults of the installed chart, so a value that an earlier chart lacks may be nil.
*/}}

{{- define "keystead.requestedName" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $name := contains $chart .Release.Name | ternary .Release.Name (print .Release.Name "-" $chart) -}}
{{- /* Kubernetes appends a hash to the name of a StatefulSet, and the result must fit in a label. */ -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* A cluster that was installed with the default name keeps it, because an earlier chart ignored the overrides. */}}
{{- define "keystead.name" -}}
{{- $name := include "keystead.requestedName" . -}}
{{- $default := include "keystead.requestedName" (dict "Values" dict "Chart" .Chart "Release" .Release) -}}
{{- if and (ne $name $default) (include "keystead.isInstalled" (list . $default)) (not (include "keystead.isInstalled" (list . $name))) -}}
{{- $name = $default -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* Takes (list ROOT NAME). Empty unless the release has a StatefulSet of members with this name. */}}
{{- define "keystead.isInstalled" -}}
{{- $release := (first .).Release -}}
{{- $labels := lookup "apps/v1" "StatefulSet" $release.Namespace (last .) | dig "metadata" "labels" dict -}}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $release.Name) (eq (get $labels "app.kubernetes.io/component") "member") }}true{{ end -}}
{{- end -}}

{{/*
Takes (list ROOT COMPONENT). Selectors use these labels, so they must never change. The name differs between aliases of
the chart, except that an alias which was installed with the name "keystead" keeps it.
*/}}
{{- define "keystead.labels" -}}
{{- $root := first . -}}
{{- $name := $root.Values.nameOverride | default $root.Chart.Name -}}
{{- if ne $name "keystead" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (include "keystead.name" $root) -}}
{{- $name = dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" $name $installed -}}
{{- end -}}
app.kubernetes.io/name: {{ quote $name }}
app.kubernetes.io/instance: {{ quote $root.Release.Name }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* A scalar as text. Helm reads the numbers in a file as floats, which would print as 2.0261229e+07. */}}
{{- define "keystead.text" -}}
{{ kindIs "float64" . | ternary (toJson .) . }}
{{- end -}}

{{/* Labels or annotations, whose values must be strings. */}}
{{- define "keystead.textMap" -}}
{{- $map := dict -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $map $key (include "keystead.text" $value) }}{{ end -}}
{{- end -}}
{{ toYaml $map }}
{{- end -}}

{{/* An entry of `env`, whose value must be a string. */}}
{{- define "keystead.envVar" -}}
{{- $entry := deepCopy . -}}
{{- if not (kindIs "invalid" .value) }}{{ $_ := set $entry "value" (include "keystead.text" .value) }}{{ end -}}
{{ toJson $entry }}
{{- end -}}

{{/* "helm", "certManager" or "existingSecrets". */}}
{{- define "keystead.issuer" -}}
{{- if (.Values.existingSecrets).peer }}existingSecrets{{ else if .Values.certManager.enabled }}certManager{{ else }}helm{{ end -}}
{{- end -}}

{{/* Takes (list ROOT SUFFIX). The name of the Secret with a certificate. */}}
{{- define "keystead.secret" -}}
{{- $existing := (first .).Values.existingSecrets | default dict -}}
{{ get $existing (last .) | default (print (include "keystead.name" (first .)) "-" (last .)) | quote }}
{{- end -}}

{{/* The domain of the pods' DNS names. */}}
{{- define "keystead.domain" -}}
{{ include "keystead.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Takes (list ROOT COUNT). Lists the first pods. */}}
{{- define "keystead.initialCluster" -}}
{{- $root := first . -}}
{{- range $index := until (last .) -}}
{{- $pod := printf "%s-%d" (include "keystead.name" $root) $index -}}
{{ if $index }},{{ end }}{{ $pod }}=https://{{ $pod }}.{{ include "keystead.domain" $root }}:2380
{{- end -}}
{{- end -}}

{{/*
The pods that may join. The initial members bootstrap a cluster when all of them are empty, so the others must be too few
for a quorum.
*/}}
{{- define "keystead.joinPeerUrls" -}}
{{- range $index := until (eq (int .Values.replicas) 1 | ternary 1 5) -}}
{{ if $index }},{{ end }}https://{{ include "keystead.name" $ }}-{{ $index }}.{{ include "keystead.domain" $ }}:2380
{{- end -}}
{{- end -}}

{{/* The file `endpoints` of a profile. Unlike a pod's name, the Service's never resolves to a stale address. */}}
{{- define "keystead.endpoints" -}}
https://{{ include "keystead.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{/* The flags that identify a member. A restore needs the same ones as the server. */}}
{{- define "keystead.memberFlags" -}}
- --name=$(POD_NAME)
- --data-dir=/var/lib/keystead/data
- --initial-advertise-peer-urls=https://$(POD_NAME).{{ include "keystead.domain" . }}:2380
{{- if eq (int .Values.replicas) 1 }}
- --initial-cluster=$(INITIAL_CLUSTER)
{{- else }}
{{- /* Only the first three pods are permanent members, so scaling between 3 and 5 restarts no pod. */}}
- --initial-cluster={{ include "keystead.initialCluster" (list . 3) }}
{{- end }}
{{- end -}}

{{/* The sources of INITIAL_CLUSTER: see initial-cluster.yaml. The last one that has it applies. */}}
{{- define "keystead.initialClusterSources" -}}
envFrom:
  - configMapRef: { name: {{ include "keystead.name" . }}-single }
  - configMapRef: { name: {{ include "keystead.name" . }}-replicated, optional: true }
{{- end -}}

{{/* The certificates by the suffix of their Secret. Both Helm and cert-manager issue them from this list. */}}
{{- define "keystead.certificates" -}}
{{- $name := include "keystead.name" . -}}
{{- $service := print $name "." .Release.Namespace -}}
peer:
  ca: peer
  commonName: Keystead peer
  dnsNames: ["*.{{ include "keystead.domain" . }}"]
  usages: [digital signature, server auth, client auth]
server:
  ca: client
  commonName: Keystead server
  dnsNames:
    - "*.{{ include "keystead.domain" . }}"
    - {{ $name }}
    - {{ $service }}
    - {{ $service }}.svc
    - {{ $service }}.svc.{{ .Values.clusterDomain }}
    - localhost
    {{- range (.Values.service).dnsNames }}
    - {{ quote . }}
    {{- end }}
  usages: [digital signature, server auth]
admin: { ca: client, commonName: root, usages: [digital signature, client auth] }
{{- if .Values.gatewayCertificate }}
{{- /* A certificate without a subject needs an alternative name. */}}
gateway: { ca: client, dnsNames: [gateway-client.invalid], usages: [digital signature, client auth] }
{{- end }}
{{- range .Values.users | default list }}
{{- $user := include "keystead.text" . }}
user-{{ $user }}: { ca: client, commonName: {{ quote $user }}, usages: [digital signature, client auth] }
{{- end }}
{{- end -}}

{{- define "keystead.adminVolume" -}}
- name: admin
  {{- include "keystead.profileSource" (list . "admin") | nindent 2 }}
{{- end -}}

{{/* Takes (list ROOT SUFFIX). The source of a volume with the profile of that certificate. */}}
{{- define "keystead.profileSource" -}}
projected:
  sources:
    - secret:
        name: {{ include "keystead.secret" . }}
        {{- if ne (include "keystead.issuer" (first .)) "helm" }}
        items:
          - { key: ca.crt, path: ca.crt }
          - { key: tls.crt, path: client.crt }
          - { key: tls.key, path: client.key }
    - configMap:
        name: {{ include "keystead.name" (first .) }}-endpoints
        {{- end }}
{{- end -}}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "keystead.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{- include "keystead.textMap" (merge (include "keystead.labels" . | fromYaml) ($values.podLabels | default dict)) | nindent 2 }}
{{- with $values.podAnnotations }}
annotations: {{- include "keystead.textMap" . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* What all pods have in common. */}}
{{- define "keystead.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
serviceAccountName: {{ .Values.serviceAccountName | default "default" }}
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}

{{/* What all containers have in common. */}}
{{- define "keystead.container" -}}
{{- $repository := required "set image.repository to the image that you built from packaging/Containerfile" .Values.image.repository -}}
image: {{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "keystead.text" }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [keystead]
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
{{- end -}}
