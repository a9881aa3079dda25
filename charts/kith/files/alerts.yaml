# Alert rules for Prometheus; see ../monitoring.md. The job is called kith in prometheus.yaml.
groups:
  - name: kith
    rules:
      - alert: KithDown
        expr: up{job="kith"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Look at the log of the node: journalctl -u kith"
      - alert: KithNoLeader
        expr: kith_consensus_has_leader == 0 unless kith_consensus_stalled_seconds > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: writes, locks and elections wait"
          description: "Run kith status there. It names the voters that are missing: start them, or repair the network."
      - alert: KithQuorumAtRisk
        expr: >
          kith_consensus_connected_voters < kith_consensus_voters
          and 2 * (kith_consensus_connected_voters - 1) <= kith_consensus_voters
          and kith_consensus_has_leader == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches {{ $value }} voters: if one more fails, writes stop"
          description: "Run kith doctor. It names the voters that are down, paused or stalled, and what to do."
      - alert: KithZoneAtRisk
        # A cluster that is in one zone on purpose is left out.
        expr: >
          kith_zone_critical == 1
          and ignoring (zone) count without (zone) (kith_zone_members) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "If zone {{ $labels.zone }} fails, writes stop"
          description: "Run kith doctor. It says which nodes to start, or that a third zone is needed."
      - alert: KithStalled
        expr: kith_consensus_stalled_seconds > 15
        labels: {severity: critical}
        annotations:
          summary: "The Raft loop of {{ $labels.instance }} has not run for {{ $value | humanizeDuration }}"
          description: "Its disk hangs or is full, or the process is stuck. Run kith status there: it names the cause."
      - alert: KithBehind
        expr: kith_consensus_behind_seconds > 0 unless kith_consensus_stalled_seconds > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the cluster, and loses its locks"
          description: "Its disk or its link to the leader is slower than the writers, or loses large packets. Run kith doctor."
      - alert: KithWritesStuck
        expr: kith_consensus_write_wait_seconds > 15 unless kith_consensus_stalled_seconds > 0
        labels: {severity: critical}
        annotations:
          summary: "No write through {{ $labels.instance }} was committed for {{ $value | humanizeDuration }}"
          description: "It has a leader all the same. Run kith doctor: it finds links that lose large packets or are overloaded."
      - alert: KithNodeOut
        expr: kith_consensus_state{state=~"not a member|lost|halted"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no part in consensus ({{ $labels.state }})"
          description: "Run kith status there: it has the reason and what to do."
      - alert: KithElections
        expr: changes(kith_consensus_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value }} elections within 15 minutes"
          description: "Leaders are lost again and again. Look for a slow disk, an overloaded machine or a bad network."
      - alert: KithSlowDisk
        expr: kith_disk_sync_seconds{quantile="0.99"} > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred fsyncs on {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: "Each write waits for the disks of a majority. Look for other programs that write to the same disk."
      - alert: KithQuota
        expr: kith_state_bytes > 0.8 * kith_state_quota_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The state has reached {{ $value | humanize1024 }}B, more than 80 % of its quota"
          description: "At the quota, writes fail. Delete keys, or raise the limit: kith limits state_bytes=4GiB"
      - alert: KithUnreachable
        expr: kith_gossip_unreachable_members > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} members that others see as alive"
          description: "Run kith status there, and check the firewalls between the nodes that it names."
      - alert: KithDescriptors
        expr: process_open_fds{job="kith"} > 0.8 * process_max_fds{job="kith"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open files, more than 80 % of its limit"
          description: "Raise LimitNOFILE in the unit, or find the program that opens so many connections."
      - alert: KithShardsUnserved
        expr: max by (job, set) (kith_shards_unowned + kith_shards_late + (kith_shards_longest_drain_seconds > bool 60)) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Shards of {{ $labels.set }} are not served"
          description: "They have no owner, do not load or do not drain. Run kith doctor: it names them and the cause."
      - alert: KithShardWorkersBad
        expr: max by (job, set) (kith_shards_failing_workers + kith_shards_unreachable_workers) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Workers of {{ $labels.set }} fail or cannot be called"
          description: "The other workers have their shards. Run kith shards: it shows the last error of each worker."
      - alert: KithBackupOld
        expr: min by (job) (kith_backup_age_seconds / kith_backup_interval_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last scheduled backup is more than two intervals old"
          description: "Run kith doctor: it shows why each node fails to make one."
      - alert: KithProblems
        expr: kith_problems > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $value }} problems"
          description: "Run kith status there: it describes each one."
