{{- /* Generates only the Secrets that do not exist yet, so an upgrade keeps every certificate and key. */}}
{{- if eq (include "keystead.issuer" .) "helm" }}
{{- $name := include "keystead.name" . }}
{{- $labels := include "keystead.labels" (list . "certificate") }}
{{- $days := 3650 }}
{{- $authorities := dict }}
{{- range $kind := list "client" "peer" }}
{{- $secret := print $name "-" $kind "-ca" }}
{{- $data := (lookup "v1" "Secret" $.Release.Namespace $secret).data }}
{{- if not $data }}
{{- $new := genCAWithKey (print "Keystead " $kind " CA") $days (genPrivateKey "ecdsa") }}
{{- $data = dict "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) }}
{{- end }}
{{- $_ := set $authorities $kind (buildCustomCert (get $data "tls.crt") (get $data "tls.key")) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- $labels | nindent 4 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}

{{- range $suffix, $certificate := include "keystead.certificates" . | fromYaml }}
{{- $secret := print $name "-" $suffix }}
{{- $ca := get $authorities $certificate.ca }}
{{- $isProfile := not $certificate.dnsNames }}
{{- $file := ternary "client" "tls" $isProfile }}
{{- $installed := lookup "v1" "Secret" $.Release.Namespace $secret }}
{{- $data := $installed.data | default dict }}
{{- $moreNames := eq $suffix "server" | ternary (join "," ($.Values.service).dnsNames) "" }}
{{- if or (ne (get $data "ca.crt") (b64enc $ca.Cert)) (ne (dig "metadata" "annotations" "keystead/dns-names" "" $installed) $moreNames) }}
{{- $new := genSignedCertWithKey (get $certificate "commonName") nil ($certificate.dnsNames | default list) $days $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) (print $file ".crt") (b64enc $new.Cert) (print $file ".key") (b64enc $new.Key) }}
{{- end }}
{{- if $isProfile }}
{{- $_ := set $data "endpoints" (include "keystead.endpoints" $ | b64enc) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- $labels | nindent 4 }}
  {{- with $moreNames }}
  annotations: { keystead/dns-names: {{ quote . }} }
  {{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
