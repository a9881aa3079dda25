# Tests of alerts.yaml: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'kith_findings{instance="a", code="zone-at-risk", level="warning", subject="east"}', values: "1x20"}
      - {series: 'kith_findings{instance="a", code="shard-loading", level="problem", subject="jobs"}', values: "1x2 stale"}
      - {series: 'kith_findings{instance="a", code="shard-unowned", level="problem", subject="jobs"}', values: "_x3 1x17"}
      - {series: 'kith_consensus_behind_seconds{instance="a"}', values: "9x20"} # only its findings count
      - {series: 'kith_findings{instance="a", code="disk-low", level="warning", subject="alpha"}', values: "1x20"}
    alert_rule_test:
      - alertname: KithDiskLow
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The disk of a is almost full"
              description: "When the disk is full, the node stops writing. Free some space, or enlarge the volume."
      - {alertname: KithBehind, eval_time: 8m, exp_alerts: []}
      - alertname: KithZoneAtRisk
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, zone: east}
            exp_annotations:
              summary: "If zone east fails, writes stop"
              description: "Run kith doctor. It says which nodes to start, or that a third zone is needed."
      - alertname: KithShardsUnserved
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, set: jobs}
            exp_annotations:
              summary: "Shards of jobs are not served"
              description: "They have no owner, do not load or do not drain. Run kith doctor: it names them and the cause."
  - interval: 30s
    input_series:
      - {series: 'kith_findings{instance="a", code="quorum-at-risk"}', values: "_x4 1x16"} # charlie fails
      - {series: 'kith_findings{instance="a", code="no-leader"}', values: "_ 1 stale"} # an election
      - {series: 'kith_findings{instance="b", code="no-leader"}', values: "1x20"}
    alert_rule_test:
      - {alertname: KithQuorumAtRisk, eval_time: 2m, exp_alerts: []}
      - alertname: KithQuorumAtRisk
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a does not hear from all voters: if one more fails, writes stop"
              description: "Run kith doctor. It names the voters that are down, paused or stalled, and what to do."
      - alertname: KithNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: "b knows no leader: writes, locks and elections wait"
              description: "Run kith status there. It names the voters that are missing: start them, or repair the network."
  - interval: 30s
    input_series:
      - {series: 'kith_findings{instance="a", code="node-stalled"}', values: "_ 1x9"} # its disk hangs
      - {series: 'kith_findings{instance="b", code="node-behind"}', values: "_ 1x9"} # its link is slow
      - {series: 'kith_findings{instance="c", code="node-stalled"}', values: "_x4 1 stale"} # it installs a snapshot
      - {series: 'kith_findings{instance="d", code="writes-stuck"}', values: "_x4 1x5"} # it loses large packets
    alert_rule_test:
      - alertname: KithStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The node a is stalled"
              description: "Its disk hangs or is full, or the process is stuck. Run kith status there: it names the cause."
      - alertname: KithBehind
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b is behind the cluster"
              description: "Its disk or its link to the leader is slower than the writers, or loses large packets. Run kith doctor."
      - alertname: KithWritesStuck
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, instance: d}
            exp_annotations:
              summary: "No write through d is committed"
              description: "It has a leader all the same. Run kith doctor: it finds links that lose large packets or are overloaded."
  - interval: 30s
    input_series:
      - {series: 'kith_findings{instance="a", code="shard-unowned", subject="moves"}', values: "_ 1 stale"}
      - {series: 'kith_findings{instance="a", code="shard-loading", subject="hangs"}', values: "1x10"}
      - {series: 'kith_findings{instance="a", code="worker-failing", subject="hangs"}', values: "1x10"}
    alert_rule_test:
      - alertname: KithShardsUnserved
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, set: hangs}
            exp_annotations:
              summary: "Shards of hangs are not served"
              description: "They have no owner, do not load or do not drain. Run kith doctor: it names them and the cause."
      - alertname: KithShardWorkersBad
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, set: hangs}
            exp_annotations:
              summary: "Workers of hangs fail or cannot be called"
              description: "The other workers have their shards. Run kith shards: it shows the last error of each worker."
  - interval: 1m
    input_series:
      - {series: 'kith_backup_age_seconds{instance="a", job="stopped"}', values: "7000+60x20"}
      - {series: 'kith_findings{instance="a", job="stopped", code="backup-old"}', values: "_x4 1x16"}
      - {series: 'kith_backup_age_seconds{instance="b", job="works"}', values: "60+60x20"}
    alert_rule_test:
      - alertname: KithBackupOld
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: stopped}
            exp_annotations:
              summary: "The last scheduled backup is more than two intervals old"
              description: "Run kith doctor: it shows why each node fails to make one."
  - interval: 30s
    input_series:
      - {series: 'kith_findings{instance="a", code="zone-at-risk", subject="east"}', values: "1x20"}
      - {series: 'kith_findings{instance="a", code="zone-at-risk", subject="west"}', values: "_x5 1x4 stale"} # a restart
    alert_rule_test:
      - {alertname: KithZoneAtRisk, eval_time: 4m, exp_alerts: []}
      - alertname: KithZoneAtRisk
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, zone: east}
            exp_annotations:
              summary: "If zone east fails, writes stop"
              description: "Run kith doctor. It says which nodes to start, or that a third zone is needed."
  # The targets have a label zone of their own, and then disappear.
  - interval: 30s
    input_series:
      - {series: 'up{job="kith", instance="a", zone="west"}', values: "1x20 stale"}
      - {series: 'kith_findings{instance="a", zone="west", code="zone-at-risk", subject="east"}', values: "1x20"}
    alert_rule_test:
      - {alertname: KithAbsent, eval_time: 8m, exp_alerts: []}
      - alertname: KithZoneAtRisk
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, zone: east}
            exp_annotations:
              summary: "If zone east fails, writes stop"
              description: "Run kith doctor. It says which nodes to start, or that a third zone is needed."
      - alertname: KithAbsent
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical, job: kith}
            exp_annotations:
              summary: "Prometheus finds no node of kith"
              description: "Check its service discovery. On Kubernetes, look for pods that are pending."
  - name: an overload with short gaps
    interval: 30s
    input_series:
      - {series: 'kith_findings{job="kith", instance="a", code="cluster-overloaded"}', values: "1x5 stale 1x10"}
    alert_rule_test:
      - {alertname: KithOverloaded, eval_time: 4m, exp_alerts: []}
      - alertname: KithOverloaded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kith, code: cluster-overloaded}
            exp_annotations:
              summary: "Work arrives faster than kith does it (cluster-overloaded)"
              description: "Run kith doctor --all: it names the resource that is short, and its heaviest users."
  - name: a busy program
    interval: 1m
    input_series:
      - {series: 'kith_findings{job="kith", instance="a", code="program-busy"}', values: "1x15"}
    alert_rule_test:
      - {alertname: KithBusy, eval_time: 9m, exp_alerts: []}
      - alertname: KithBusy
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: kith, instance: a}
            exp_annotations:
              summary: "kith waits for processors on a"
              description: "Calls and takeovers take longer. Run kith status there: it says by how much. Bound the goroutines that compute, or add processors."
  - name: a leader behind a closed port, and a takeover in another group
    interval: 30s
    input_series:
      - {series: 'kith_findings{job="kith", instance="a", code="forward-unreachable", subject="bravo"}', values: "1x30"}
      - {series: 'kith_forward_requests_total{job="kith", instance="a", name="web", outcome="not-done"}', values: "0+10x30"}
      - {series: 'kith_forward_requests_total{job="kith", instance="b", name="web", outcome="answered"}', values: "0+10x30"}
      - {series: 'kith_forward_requests_total{job="kith", instance="a", name="admin", outcome="unknown"}', values: "0x20 500x10"}
      - {series: 'kith_forward_requests_total{job="kith", instance="a", name="admin", outcome="hung-up"}', values: "0+10x30"}
    alert_rule_test:
      - alertname: KithForwardUnreachable
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: kith, subject: bravo}
            exp_annotations:
              summary: "HTTP requests cannot be forwarded to bravo"
              description: "Run kith doctor. Open the message port of that node, or stop it so that another one takes over."
      - alertname: KithForwardFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: kith, name: web}
            exp_annotations:
              summary: "More than a tenth of the HTTP requests for web get no answer from their handler"
              description: "Send such a request: the body of the reply names the cause."
  - name: a queue with jobs that were set aside, and one that falls behind
    interval: 1m
    input_series:
      - {series: 'kith_findings{job="kith", instance="a", code="jobs-set-aside", subject="mail"}', values: "1x90"}
      - {series: 'kith_findings{job="kith", instance="b", code="jobs-set-aside", subject="mail"}', values: "1x90"}
      - {series: 'kith_jobs_oldest_seconds{job="kith", instance="a", queue="mail"}', values: "2x90"}
      - {series: 'kith_jobs_oldest_seconds{job="kith", instance="a", queue="videos"}', values: "0+60x90"}
    alert_rule_test:
      - alertname: KithJobs
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: kith, code: jobs-set-aside, subject: mail}
            exp_annotations:
              summary: "The queue mail needs attention (jobs-set-aside)"
              description: "Run kith doctor for the remedy, and kith jobs with the queue's name for the errors."
      - {alertname: KithJobsLate, eval_time: 59m, exp_alerts: []}
      - alertname: KithJobsLate
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: kith, queue: videos}
            exp_annotations:
              summary: "A job of the queue videos has waited for more than an hour"
              description: "Run kith jobs with the queue's name. Add slots, or look for jobs that do not end."
