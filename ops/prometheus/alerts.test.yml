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

  - interval: 1m
    input_series:
      - series: hearsay_agreement_state{instance="ann", state="available"}
        values: "1x20"
      - series: hearsay_agreement_state{instance="bob", state="unavailable"}
        values: "0 1 0 0 1x16"
      - series: hearsay_agreement_leading{instance="ann"}
        values: "1x20"
      - series: hearsay_agreement_leading{instance="bob"}
        values: "0x20"
      - series: hearsay_agreement_voters{instance="ann", state="named"}
        values: "3 2 3 3 2x16"
      - series: hearsay_agreement_voters{instance="ann", state="absent"}
        values: "0 1 0 0 1x16"
      - series: hearsay_agreement_voters{instance="bob", state="absent"}
        values: "2x20"
      - series: hearsay_agreement_leader_changes_total{instance="ann"}
        values: "1x5 3x15"
      - series: hearsay_agreement_leader_changes_total{instance="bob"}
        values: "0+1x20"
      - series: hearsay_agreement_table_bytes{job="hearsay", instance="ann"}
        values: "50x5 90x15"
      - series: hearsay_agreement_table_limit_bytes{job="hearsay", instance="ann"}
        values: "100x20"
      - series: hearsay_agreement_jobs{job="hearsay", instance="ann", state="dead"}
        values: "0 2x20"
      - series: hearsay_agreement_jobs{job="hearsay", instance="ann", state="ready"}
        values: "9x20"
    alert_rule_test:
      # An election and a restart do not alert.
      - eval_time: 3m
        alertname: HearsayAgreementUnavailable
        exp_alerts: []
      - eval_time: 7m
        alertname: HearsayVoterMissing
        exp_alerts: []
      - eval_time: 6m
        alertname: HearsayAgreementUnavailable
        exp_alerts:
          - exp_labels: { severity: page, instance: bob, state: unavailable }
            exp_annotations: { summary: "bob cannot serve agreed keys, leases or queues: unavailable" }
      - eval_time: 10m
        alertname: HearsayVoterMissing
        exp_alerts:
          - exp_labels: { severity: page, instance: ann }
            exp_annotations: { summary: "The leader ann lacks 1 of its voters. Do not restart another voter." }
      - eval_time: 16m
        alertname: HearsayLeaderUnstable
        exp_alerts:
          - exp_labels: { severity: ticket, instance: bob }
            exp_annotations: { summary: bob sees the agreement leader change often }
      - eval_time: 5m
        alertname: HearsayAgreementAlmostFull
        exp_alerts: []
      - eval_time: 12m
        alertname: HearsayAgreementAlmostFull
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: The agreement table is 90% full }
      - eval_time: 17m
        alertname: HearsayDeadLetters
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: 2 jobs have failed their last attempt }
  - interval: 1m
    input_series:
      - series: hearsay_placement_unavailable_slots{job="hearsay", instance="ann"}
        values: "0 512 0 0 512x70"
      - series: hearsay_placement_moves_stuck{job="hearsay", instance="ann"}
        values: "7x70"
      - series: hearsay_placement_moves_stuck{job="hearsay", instance="bob"}
        values: "0x70"
      - series: hearsay_placement_moves_stuck{job="hearsay", instance="cem"}
        values: "0x70"
      - series: hearsay_placement_moves{job="hearsay", instance="ann", direction="in"}
        values: "7x70"
      - series: hearsay_placement_moves{job="hearsay", instance="bob", direction="in"}
        values: "3x70"
      - series: hearsay_placement_moves{job="hearsay", instance="cem", direction="in"}
        values: "700-1x70"
      - series: hearsay_placement_moves{job="hearsay", instance="dan", direction="in"}
        values: "0x70"
      - series: hearsay_placement_members{job="hearsay", instance="ann", standing="active"}
        values: "2x70"
      - series: hearsay_placement_copies{job="hearsay", instance="ann"}
        values: "3x70"
      - series: hearsay_placement_one_zone_slots{job="hearsay", instance="ann"}
        values: "340x70"
      - series: hearsay_spaces_guests{job="hearsay", instance="cem"}
        values: "5x70"
      - series: hearsay_spaces_guests{job="hearsay", instance="dan"}
        values: "4x70"
      - series: hearsay_spaces_loads_refused_total{job="hearsay", instance="ann", code="Overloaded"}
        values: "0+2x70"
    alert_rule_test:
      # A restart does not alert.
      - eval_time: 3m
        alertname: HearsaySlotsUnavailable
        exp_alerts: []
      - eval_time: 7m
        alertname: HearsaySlotsUnavailable
        exp_alerts:
          - exp_labels: { severity: page, job: hearsay, instance: ann }
            exp_annotations: { summary: "ann reaches no quorum for the spaces in 512 slots" }
      - eval_time: 16m
        alertname: HearsayMovesStuck
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: "7 moves of slots wait for an unreachable member" }
      - eval_time: 40m
        alertname: HearsayMovesSlow
        exp_alerts:
          - exp_labels: { severity: ticket, instance: bob }
            exp_annotations: { summary: "bob sees 3 moves of slots that make no progress" }
      - eval_time: 16m
        alertname: HearsayTooFewOwners
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay, instance: ann }
            exp_annotations: { summary: "ann sees only 2 members that can own slots, fewer than the copies" }
      - eval_time: 65m
        alertname: HearsayQuorumInOneZone
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: Losing one zone can lose quorum writes in 340 slots }
      - eval_time: 65m
        alertname: HearsayGuestCopiesStay
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay, instance: dan }
            exp_annotations: { summary: "dan keeps 4 spaces that belong on other members" }
      - eval_time: 20m
        alertname: HearsaySpacesOverloaded
        exp_alerts:
          - exp_labels: { severity: ticket, instance: ann }
            exp_annotations: { summary: "ann keeps reaching its limit of loaded spaces" }

  - name: change feeds
    interval: 1m
    input_series:
      - series: hearsay_feed_lag_seconds{job="hearsay", instance="ann", feed="mailer"}
        values: "0+60x30"
      - series: hearsay_feed_lag_seconds{job="hearsay", instance="bob", feed="mailer"}
        values: "0+60x30"
      # A member that is cut off has an old report of a feed that keeps up.
      - series: hearsay_feed_lag_seconds{job="hearsay", instance="ann", feed="mirror"}
        values: "0x30"
      - series: hearsay_feed_lag_seconds{job="hearsay", instance="bob", feed="mirror"}
        values: "0+60x30"
    alert_rule_test:
      - eval_time: 12m
        alertname: HearsayFeedBehind
        exp_alerts: []
      - eval_time: 20m
        alertname: HearsayFeedBehind
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay, feed: mailer }
            exp_annotations: { summary: "The change feed mailer is 20m 0s behind" }

  - name: backups
    interval: 1m
    input_series:
      - series: hearsay_backup_overdue{instance="ann"}
        values: "0x30"
      - series: hearsay_backup_failing{instance="ann"}
        values: "1x30"
      # A retry has succeeded.
      - series: hearsay_backup_failing{instance="bob"}
        values: "1x5 0x25"
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayBackupOverdue
        exp_alerts:
          - exp_labels: { severity: ticket, instance: ann }
            exp_annotations: { summary: "The backups of ann fail or are overdue" }

  - name: stocks
    interval: 1m
    input_series:
      # An old overdraft is on record. Another is found after two hours, and covered at once.
      - series: hearsay_stocks_overdrawn{job="hearsay", instance="ann"}
        values: "1x120 2x120"
      - series: hearsay_stocks_unpaid{job="hearsay", instance="ann"}
        values: "0x210 1x30"
      - series: hearsay_stocks_stranded{job="hearsay", instance="ann"}
        values: "3x30"
    alert_rule_test:
      - eval_time: 100m
        alertname: HearsayStockOverdrawn
        exp_alerts: []
      - eval_time: 130m
        alertname: HearsayStockOverdrawn
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: "A share was spent twice. Stocks with an overdraft: 2" }
      - eval_time: 200m
        alertname: HearsayStockOverdrawn
        exp_alerts: []
      - eval_time: 220m
        alertname: HearsayStockOverdrawn
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: "A share was spent twice. Stocks with an overdraft: 1" }
      - eval_time: 20m
        alertname: HearsayStockStranded
        exp_alerts:
          - exp_labels: { severity: ticket, job: hearsay }
            exp_annotations: { summary: "Replicas that are gone hold shares. Stocks affected: 3" }
  - interval: 1m
    input_series:
      - series: hearsay_warnings{instance="ann", kind="certificate"}
        values: "1x90"
      - series: hearsay_warnings{instance="ann", kind="disk"}
        values: "0x90"
      - series: hearsay_warnings{instance="ann", kind="backups"}
        values: "1x90"
      # Two days and an hour.
      - series: hearsay_certificate_expiry_timestamp_seconds{instance="ann"}
        values: "176400x90"
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayNeedsAttention
        exp_alerts:
          - exp_labels: { severity: ticket, instance: ann, kind: certificate }
            exp_annotations: { summary: "ann has a warning of the kind certificate. See hearsay status." }
      - eval_time: 50m
        alertname: HearsayCertificateExpires
        exp_alerts: []
      - eval_time: 70m
        alertname: HearsayCertificateExpires
        exp_alerts:
          - exp_labels: { severity: page, instance: ann }
            exp_annotations: { summary: "The certificate of ann has less than two days left" }

  # A night: cem is shut down at minute 5, bob at 10 and ann at 30. Only cem comes on at 60.
  - interval: 1m
    input_series:
      - { series: 'up{job="hearsay", instance="ann"}', values: "1x29 0x60" }
      - { series: 'up{job="hearsay", instance="bob"}', values: "1x9 0x80" }
      - { series: 'up{job="hearsay", instance="cem"}', values: "1x4 0x54 1x30" }
      - { series: 'hearsay_info{job="hearsay", instance="ann", node="a"}', values: "1x29 stale" }
      - { series: 'hearsay_info{job="hearsay", instance="bob", node="b"}', values: "1x9 stale" }
      - { series: 'hearsay_info{job="hearsay", instance="cem", node="c"}', values: "1x4 stale _x53 1x30" }
      - { series: 'hearsay_peer_switched_off{instance="ann", peer="b"}', values: "0x9 1x19 stale" }
      - { series: 'hearsay_peer_switched_off{instance="ann", peer="c"}', values: "0x4 1x24 stale" }
      - { series: 'hearsay_peer_switched_off{instance="cem", peer="a"}', values: "0x4 stale _x53 1x30" }
      - { series: 'hearsay_peer_switched_off{instance="cem", peer="b"}', values: "0x4 stale _x53 1x30" }
      - { series: 'hearsay_others_switched_off{job="hearsay", instance="ann"}', values: "0x4 1x24 stale" }
      - { series: 'hearsay_others_switched_off{job="hearsay", instance="cem"}', values: "0x4 stale _x53 1x30" }
      - { series: 'hearsay_peer_state{instance="ann", peer="c", name="cem", state="down"}', values: "0x4 1x24 stale" }
      - { series: 'hearsay_peer_state{instance="cem", peer="a", name="ann", state="down"}', values: "_x60 1x30" }
      - { series: 'hearsay_sync_state{instance="ann", state="cut_off"}', values: "0x9 1x19 stale" }
      - { series: 'hearsay_sync_state{instance="cem", state="cut_off"}', values: "_x60 1x30" }
      - { series: 'hearsay_ready{instance="cem"}', values: "_x60 0x30" }
      - { series: 'hearsay_agreement_state{instance="cem", state="unavailable"}', values: "_x60 1x30" }
      - { series: 'hearsay_placement_unavailable_slots{instance="cem"}', values: "_x60 1024x30" }
      - { series: 'hearsay_backup_overdue{instance="cem"}', values: "_x60 0 0 1x28" }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[90m]))
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="HearsayBackupOverdue"}', value: 1 }

  # bob is shut down, and cem vanishes or has been off for weeks.
  - interval: 1m
    input_series:
      - { series: 'up{job="hearsay", instance="ann"}', values: "1x20" }
      - { series: 'up{job="hearsay", instance="bob"}', values: "1 0x19" }
      - { series: 'up{job="hearsay", instance="cem"}', values: "1 0x19" }
      - { series: 'hearsay_info{job="hearsay", instance="bob", node="b"}', values: "1 stale" }
      - { series: 'hearsay_info{job="hearsay", instance="cem", node="c"}', values: "1 stale" }
      - { series: 'hearsay_peer_switched_off{instance="ann", peer="b"}', values: "0 1x19" }
      - { series: 'hearsay_peer_switched_off{instance="ann", peer="c"}', values: "0x20" }
      - { series: 'hearsay_peer_state{instance="ann", peer="b", name="bob", state="down"}', values: "0 1x19" }
      - { series: 'hearsay_peer_state{instance="ann", peer="c", name="cem", state="down"}', values: "0 1x19" }
    alert_rule_test:
      - eval_time: 15m
        alertname: HearsayNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: hearsay, instance: cem }
            exp_annotations: { summary: cem is not responding }
      - eval_time: 15m
        alertname: HearsayMemberDown
        exp_alerts:
          - exp_labels: { severity: ticket, peer: c, name: cem }
            exp_annotations: { summary: "cem is marked down by other members" }

  # A power cut takes all machines at once.
  - interval: 1m
    input_series:
      - { series: 'up{job="hearsay", instance="ann"}', values: "1x4 0x10" }
      - { series: 'hearsay_others_switched_off{job="hearsay", instance="ann"}', values: "1 1 0x2 stale" }
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: hearsay, instance: ann }
            exp_annotations: { summary: ann is not responding }
