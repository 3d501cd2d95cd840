{{- /* Refuses the values that values.schema.json cannot refuse with a reason. Creates nothing. */}}
{{- $name := include "keystead.name" . }}
{{- $replicas := int .Values.replicas }}
{{- if not (has $replicas (list 1 3 5)) }}
{{- fail "replicas must be 1, 3 or 5" }}
{{- end }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if le (mul $replicas 2) $running }}
{{- fail (printf "scaling from %d to %d members would lose the quorum; restore a backup into a new release instead" $running $replicas) }}
{{- end }}

{{- if and .Values.restore.url .Values.restore.snapshot }}
{{- fail "set either restore.url or restore.snapshot" }}
{{- end }}
{{- if and (or .Values.restore.url .Values.restore.snapshot) (gt $replicas 3) }}
{{- fail "restore into 1 or 3 replicas, unset the restore's source, and then scale up" }}
{{- end }}
{{- /* The restore itself refuses too, but only in a pod's log. An upgrade may have no need to restore. */}}
{{- if and (or .Values.restore.url .Values.restore.snapshot) (gt $replicas 1) .Release.IsInstall }}
{{- if not (regexMatch "--(bump-revision|bump-to-revision|keep-leases)" (toJson .Values.restore.args)) }}
{{- fail (printf "all members must continue at one new revision, so that fencing tokens rise: add --bump-to-revision=%s0000 to restore.args" (unixEpoch now)) }}
{{- end }}
{{- end }}

{{- $backup := .Values.backup }}
{{- if and (not (kindIs "invalid" $backup.enabled)) (ne (empty $backup.enabled) (empty $backup.url)) }}
{{- fail "backup.enabled contradicts backup.url: the backup runs if the URL is set" }}
{{- end }}
{{- if and $backup.url (or (hasPrefix "file://" $backup.url) (not (contains "://" $backup.url))) }}
{{- $directory := trimPrefix "file://" $backup.url | clean }}
{{- /* The innermost mount has the directory. */}}
{{- $mount := dict "mountPath" "" }}
{{- range $backup.volumeMounts | default list }}
{{- $path := print (.mountPath | clean | trimSuffix "/") "/" }}
{{- if and (hasPrefix $path (print $directory "/")) (gt (len $path) (len $mount.mountPath)) }}
{{- $mount = dict "mountPath" $path "name" .name }}
{{- end }}
{{- end }}
{{- $isKept := false }}
{{- range $backup.volumes | default list }}
{{- /* Kubernetes takes a volume without a source for an emptyDir. */}}
{{- if and (eq (toString .name) (toString $mount.name)) (omit . "name" "emptyDir" "ephemeral") }}{{ $isKept = true }}{{ end }}
{{- end }}
{{- if not $isKept }}
{{- fail (printf "the backup in %s would be lost with its pod: use a bucket, or mount a persistent volume there with backup.volumes and backup.volumeMounts" $directory) }}
{{- end }}
{{- end }}

{{- with .Values.existingSecrets | default dict | values | compact }}
{{- if ne (uniq . | len) 3 }}
{{- fail "existingSecrets needs three different Secrets: peer, server and admin" }}
{{- end }}
{{- if or $.Values.certManager.enabled $.Values.users $.Values.gatewayCertificate ($.Values.service).dnsNames }}
{{- fail "with existingSecrets the chart issues no certificates: unset certManager.enabled, users, gatewayCertificate and service.dnsNames" }}
{{- end }}
{{- $ca := lookup "v1" "Secret" $.Release.Namespace (print $name "-peer-ca") }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $ca) $.Release.Name }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/component" "" $ca) "certificate" }}
{{- fail "existingSecrets would delete the certificates and CAs that this release has generated; set it only at an installation" }}
{{- end }}
{{- end }}
{{- end }}

{{- range $key, $_ := include "keystead.labels" (list . "member") | fromYaml }}
{{- if hasKey ($.Values.podLabels | default dict) $key }}
{{- fail (printf "podLabels cannot set %s, which the selectors use" $key) }}
{{- end }}
{{- end }}
