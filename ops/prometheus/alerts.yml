# Severity `page` needs attention now, and `ticket` on the next working day. docs/reference/ALERTS.md gives the meaning
# and remedy of each alert. docs/reference/METRICS.md describes the metrics.
#
# Members that are switched off raise no alert. For servers that must always run, see prometheus.yml.

groups:
  - name: hearsay
    rules:
      - alert: HearsayNodeDown
        # Not if the running members say that it is switched off. Nobody sees the last machine stop, so not either if
        # all are off and some were shut down earlier.
        expr: |
          up{job="hearsay"} == 0
          unless on (instance) (
            last_over_time(hearsay_info[14d])
            and on (node) label_replace(min by (peer) (hearsay_peer_switched_off) == 1, "node", "$1", "peer", "(.*)")
          )
          unless on (job) (
            max by (job) (up) == 0 and max by (job) (last_over_time(hearsay_others_switched_off[14d])) == 1
          )
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
      - alert: HearsayStoreFailed
        expr: hearsay_failed == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} refuses writes: its disk has failed or is full"
      - alert: HearsayDiskAlmostFull
        expr: hearsay_storage_free_bytes < 1e9 or hearsay_storage_free_bytes < 0.2 * hearsay_storage_bytes
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
      - alert: HearsayNeedsAttention
        # The kinds that are left out have alerts of their own.
        expr: hearsay_warnings{kind!~"backups|member|table|voter"} > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has a warning of the kind {{ $labels.kind }}. See hearsay status."
      - alert: HearsayCertificateExpires
        expr: hearsay_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        labels: { severity: page }
        annotations:
          summary: "The certificate of {{ $labels.instance }} has less than two days left"
      - alert: HearsayNotReady
        expr: (hearsay_ready == 0 unless on (instance) hearsay_others_switched_off == 1) or hearsay_returning == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has not caught up with any member since it started"
      - alert: HearsayCutOff
        expr: hearsay_sync_state{state="cut_off"} == 1 unless on (instance) hearsay_others_switched_off == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has no link to any other member"
      - alert: HearsayMemberDown
        expr: max by (peer, name) (hearsay_peer_state{state="down"}) == 1 unless on (peer) min by (peer) (hearsay_peer_switched_off) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.name }} is marked down by other members"
      - alert: HearsayNotCatchingUp
        expr: (hearsay_peer_unequal_seconds > 300) and on (instance, peer) (hearsay_peer_linked == 1)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.name }} are linked but have been out of sync for {{ $value | humanizeDuration }}"
      - alert: HearsayClockSkew
        expr: abs(hearsay_peer_clock_skew_seconds) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The wall clocks of {{ $labels.instance }} and {{ $labels.name }} are {{ $value | humanizeDuration }} apart"
      - alert: HearsayEventsLost
        expr: increase(hearsay_guard_alarms_total[1h]) > 0 or increase(hearsay_records_damaged_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} found missing events or corrupt records"
      - alert: HearsayWentBack
        expr: hearsay_went_back == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} lost some of its own events, which peers still had"
      - alert: HearsayCloneSeen
        expr: increase(hearsay_clones_seen_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} detected a clone of its data directory"
      - alert: HearsayRemoved
        expr: hearsay_removed == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} was removed from the cluster but is still running"
      - alert: HearsayQuorumsMissed
        expr: |
          sum by (instance) (rate(hearsay_quorum_wait_seconds_count{end="late"}[5m]))
            > 0.05 * sum by (instance) (rate(hearsay_quorum_wait_seconds_count[5m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "More than 5% of quorum waits on {{ $labels.instance }} time out"
      - alert: HearsayOverloaded
        expr: increase(hearsay_writes_refused_total{code="Overloaded"}[5m]) > 0 or hearsay_pending_bytes > 0.5 * hearsay_pending_limit_bytes
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} receives writes faster than its disk can commit them"
      - alert: HearsayCommitsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(hearsay_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 commit time on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
      - alert: HearsayEventLoopSlow
        expr: nodejs_eventloop_lag_p99_seconds{job="hearsay"} > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 event loop lag on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
      - alert: HearsayDeletesKept
        expr: hearsay_ghosts_blocked > 100000
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps {{ $value }} tombstones for an absent member"
      - alert: HearsayProofsRefused
        expr: sum by (instance) (increase(hearsay_proofs_refused_total[10m])) > 20
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing connections with a wrong key or token"
      - alert: HearsayInternalErrors
        expr: increase(hearsay_http_internal_errors_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} failed a request with an internal error"
      - alert: HearsayRestarting
        expr: changes(process_start_time_seconds{job="hearsay"}[15m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
      - alert: HearsayAgreementUnavailable
        expr: hearsay_agreement_state{state="conflict"} == 1 or (hearsay_agreement_state{state!="available"} == 1 unless on (instance) hearsay_others_switched_off == 1)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot serve agreed keys, leases or queues: {{ $labels.state }}"
      - alert: HearsayVoterMissing
        expr: sum by (instance) (hearsay_agreement_voters{state!="named"}) > 0 and on (instance) hearsay_agreement_leading == 1 unless on (instance) hearsay_others_switched_off == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The leader {{ $labels.instance }} lacks {{ $value }} of its voters. Do not restart another voter."
      - alert: HearsayLeaderUnstable
        expr: sum by (instance) (increase(hearsay_agreement_leader_changes_total[15m])) > 10
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} sees the agreement leader change often"
      - alert: HearsayAgreementAlmostFull
        expr: max by (job) (hearsay_agreement_table_bytes / hearsay_agreement_table_limit_bytes) > 0.7
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The agreement table is {{ $value | humanizePercentage }} full"
      - alert: HearsayDeadLetters
        expr: max by (job) (hearsay_agreement_jobs{state="dead"}) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} jobs have failed their last attempt"
      - alert: HearsaySlotsUnavailable
        expr: hearsay_placement_unavailable_slots > 0 unless on (instance) hearsay_others_switched_off == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} reaches no quorum for the spaces in {{ $value }} slots"
      - alert: HearsayMovesStuck
        expr: max by (job) (hearsay_placement_moves_stuck) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} moves of slots wait for an unreachable member"
      - alert: HearsayMovesSlow
        expr: sum by (instance) (hearsay_placement_moves) > 0 and sum by (instance) (changes(hearsay_placement_moves[30m])) == 0 and on (instance) hearsay_placement_moves_stuck == 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} moves of slots that make no progress"
      - alert: HearsayTooFewOwners
        expr: hearsay_placement_members{standing="active"} < ignoring (standing) hearsay_placement_copies
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} sees only {{ $value }} members that can own slots, fewer than the copies"
      - alert: HearsayQuorumInOneZone
        expr: max by (job) (hearsay_placement_one_zone_slots) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Losing one zone can lose quorum writes in {{ $value }} slots"
      - alert: HearsayGuestCopiesStay
        expr: min_over_time(hearsay_spaces_guests[1h]) > 0 and on (instance) sum by (instance) (hearsay_placement_moves) == 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps {{ $value }} spaces that belong on other members"
      - alert: HearsaySpacesOverloaded
        expr: sum by (instance) (increase(hearsay_spaces_loads_refused_total{code="Overloaded"}[10m])) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps reaching its limit of loaded spaces"
      - alert: HearsayFeedBehind
        expr: min by (job, feed) (hearsay_feed_lag_seconds) > 300
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The change feed {{ $labels.feed }} is {{ $value | humanizeDuration }} behind"
      - alert: HearsayBackupOverdue
        expr: hearsay_backup_overdue == 1 or hearsay_backup_failing == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The backups of {{ $labels.instance }} fail or are overdue"
      - alert: HearsayStockOverdrawn
        expr: >-
          max by (job) (hearsay_stocks_unpaid) > 0
          or max by (job) (hearsay_stocks_overdrawn) > max by (job) (max_over_time(hearsay_stocks_overdrawn[1h] offset 1h))
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "A share was spent twice. Stocks with an overdraft: {{ $value }}"
      - alert: HearsayStockStranded
        expr: max by (job) (hearsay_stocks_stranded) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Replicas that are gone hold shares. Stocks affected: {{ $value }}"
