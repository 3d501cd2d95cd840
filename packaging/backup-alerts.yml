# Prometheus's rules for `keystead backup run --http`, which must be scraped as the job keystead-backup.
groups:
  - name: keystead-backup
    rules:
      - alert: KeysteadBackupBehind
        expr: keystead_backup_lag_seconds > 60
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The backup is lagging, so a restore would miss the newest writes. The log of {{ $labels.instance }} has the cause.
      - alert: KeysteadBackupDown
        expr: up{job="keystead-backup"} == 0 or absent(up{job="keystead-backup"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A backup agent is not running, or is not being scraped.
      - alert: KeysteadBackupStorageErrors
        expr: increase(keystead_backup_errors_total{side="storage"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The storage of {{ $labels.instance }} has failed, or has lost or damaged an object.
      # Twice the default of --snapshot-interval.
      - alert: KeysteadBackupSnapshotOld
        expr: time() - (keystead_backup_snapshot_timestamp_seconds > 0) > 12 * 3600
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not stored a recent snapshot, so restores take longer and old data is not removed."
      - alert: KeysteadBackupGaps
        expr: increase(keystead_backup_chains_total[1h]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps starting new backup chains, and the states between them cannot be restored."
