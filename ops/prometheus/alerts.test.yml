# Checks that alerts fire when they should, and only then. Run with `promtool test rules`.

rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - series: up{job="hearsay", instance="ann"}
        values: "1 0x10"
      - series: up{job="hearsay", instance="bob"}
        values: "1 0 1x10"
      - series: hearsay_peer_state{instance="ann", peer="c", name="cem", state="down"}
        values: "0 1x20"
      - series: hearsay_peer_state{instance="bob", peer="c", name="cem", state="down"}
        values: "0 0 1x20"
      - series: hearsay_peer_unequal_seconds{instance="ann", peer="b", name="bob"}
        values: "0+60x20"
      - series: hearsay_peer_linked{instance="ann", peer="b", name="bob"}
        values: "1x20"
      - series: hearsay_peer_unequal_seconds{instance="ann", peer="c", name="cem"}
        values: "0+60x20"
      - series: hearsay_peer_linked{instance="ann", peer="c", name="cem"}
        values: "0x20"
      - series: hearsay_guard_alarms_total{instance="ann"}
        values: "0x5 1x15"
      - series: hearsay_guard_alarms_total{instance="bob"}
        values: "3x20"
      - series: hearsay_quorum_wait_seconds_count{instance="ann", kind="write", end="late"}
        values: "0+10x20"
      - series: hearsay_quorum_wait_seconds_count{instance="ann", kind="write", end="reached"}
        values: "0+90x20"
      - series: hearsay_quorum_wait_seconds_count{instance="bob", kind="write", end="late"}
        values: "0+1x20"
      - series: hearsay_quorum_wait_seconds_count{instance="bob", kind="write", end="reached"}
        values: "0+99x20"
      - series: hearsay_storage_free_bytes{instance="ann"}
        values: "5e8x20"
      - series: hearsay_storage_free_bytes{instance="bob"}
        values: "5e10x20"
      - series: hearsay_storage_bytes{instance="bob"}
        values: "4e11x20"
      - series: hearsay_storage_free_bytes{instance="cem"}
        values: "5e10x20"
      - series: hearsay_storage_bytes{instance="cem"}
        values: "4e9x20"
    alert_rule_test:
      - eval_time: 5m
        alertname: HearsayNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: hearsay, instance: ann }
            exp_annotations: { summary: ann is not responding }
      - eval_time: 12m
        alertname: HearsayMemberDown
        exp_alerts:
          - exp_labels: { severity: ticket, peer: c, name: cem }
            exp_annotations: { summary: "cem is marked down by other members" }
      - eval_time: 15m
        alertname: HearsayNotCatchingUp
        exp_alerts:
          - exp_labels: { severity: ticket, instance: ann, peer: b, name: bob }
            exp_annotations: { summary: "ann and bob are linked but have been out of sync for 15m 0s" }
      - eval_time: 4m
        alertname: HearsayEventsLost
        exp_alerts: []
      - eval_time: 8m
        alertname: HearsayEventsLost
        exp_alerts:
          - exp_labels: { severity: ticket, instance: ann }
            exp_annotations: { summary: "ann found missing events or corrupt records" }
      - eval_time: 15m
        alertname: HearsayQuorumsMissed
        exp_alerts:
          - exp_labels: { severity: page, instance: ann }
            exp_annotations: { summary: "More than 5% of quorum waits on ann time out" }
      - eval_time: 10m
        alertname: HearsayDiskAlmostFull
        exp_alerts:
          - exp_labels: { severity: page, instance: ann }
            exp_annotations: { summary: ann has 476.8MiB of disk space left }
          - exp_labels: { severity: page, instance: bob }
            exp_annotations: { summary: bob has 46.57GiB of disk space left }
