# Prometheus's rules for log entries that are not committed or applied, although heartbeats arrive.
groups:
  - name: keystead-replication
    rules:
      # Only the leader counts: a member that is cut off keeps its uncommitted entries while the others continue.
      - alert: KeysteadCommitsStalled
        expr: keystead_oldest_uncommitted_entry_age_seconds >= 10 and etcd_server_is_leader == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Writes wait too long for a quorum at {{ $labels.instance }}. Check the disks and the peer network, including its MTU."
      - alert: KeysteadMemberBehind
        expr: keystead_oldest_unapplied_entry_age_seconds >= 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} applies committed writes late or not at all. Check its disk, its CPU and its network."
