# Prometheus's rules for the certificates and CAs that members use, and for the certificates of their clients.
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
      # The same thresholds for clients. A connection shows a renewed certificate only after it has reconnected.
      - alert: KeysteadClientCertificateEndsSoon
        expr: >-
          min without (instance, pod) (keystead_client_certificate_expiry_timestamp_seconds - time()
          <= clamp_max((keystead_client_certificate_expiry_timestamp_seconds - keystead_client_certificate_start_timestamp_seconds) / 3, 30 * 86400))
        labels:
          severity: warning
        annotations:
          summary: "The client certificate of {{ $labels.user }} expires soon. Renew it, and then reconnect the client."
      - alert: KeysteadClientCertificateEnds
        expr: >-
          min without (instance, pod) (keystead_client_certificate_expiry_timestamp_seconds - time()
          <= clamp_max((keystead_client_certificate_expiry_timestamp_seconds - keystead_client_certificate_start_timestamp_seconds) / 10, 3 * 86400))
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.user }} cannot reconnect once its certificate has expired. Renew it now, and then reconnect it."
