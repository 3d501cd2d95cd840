# Prometheus's rules for the certificates and CAs that members use.
groups:
  - name: keystead-certificates
    rules:
      # Within 30 days or a third of its life, whichever is shorter.
      - alert: KeysteadCertificateEndsSoon
        expr: >-
          keystead_certificate_expiry_timestamp_seconds - time()
          <= clamp_max((keystead_certificate_expiry_timestamp_seconds - keystead_certificate_start_timestamp_seconds) / 3, 30 * 86400)
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires soon. Run `keystead cert renew`, and copy the files."
      # Within 3 days or a tenth of its life, or in the past.
      - alert: KeysteadCertificateEnds
        expr: >-
          keystead_certificate_expiry_timestamp_seconds - time()
          <= clamp_max((keystead_certificate_expiry_timestamp_seconds - keystead_certificate_start_timestamp_seconds) / 10, 3 * 86400)
        labels:
          severity: critical
        annotations:
          summary: "New connections of {{ $labels.instance }} fail once {{ $labels.file }} has expired. Renew it now."
