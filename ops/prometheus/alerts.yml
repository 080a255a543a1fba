# What is worth waking somebody (page), or a look on a working day (ticket). docs/reference/ALERTS.md has a section for each, by its
# name: what it means, and what to do. Made of the metrics in docs/reference/METRICS.md.

groups:
  - name: hearsay
    rules:
      - alert: HearsayNodeDown
        expr: up{job="hearsay"} == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: HearsayStoreFailed
        expr: hearsay_failed == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} takes no more writes: its disk has failed or is full"
      - alert: HearsayDiskAlmostFull
        expr: hearsay_storage_free_bytes < 1e9 or hearsay_storage_free_bytes < 0.2 * hearsay_storage_bytes
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left for its store"
      - alert: HearsayNotReady
        expr: hearsay_ready == 0 or hearsay_returning == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has not caught up with any member since it started"
      - alert: HearsayCutOff
        expr: hearsay_sync_state{state="cut_off"} == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has a link with no other member"
      - alert: HearsayMemberDown
        expr: max by (peer, name) (hearsay_peer_state{state="down"}) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.name }} is down, as others see it"
      - alert: HearsayNotCatchingUp
        expr: (hearsay_peer_unequal_seconds > 300) and on (instance, peer) (hearsay_peer_linked == 1)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.name }} are linked, and have not been equal for {{ $value | humanizeDuration }}"
      - alert: HearsayClockSkew
        expr: abs(hearsay_peer_clock_skew_seconds) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the clocks of {{ $labels.instance }} and {{ $labels.name }} are {{ $value | humanizeDuration }} apart"
      - alert: HearsayEventsLost
        expr: increase(hearsay_guard_alarms_total[1h]) > 0 or increase(hearsay_records_damaged_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has found events missing, or records damaged"
      - alert: HearsayWentBack
        expr: hearsay_went_back == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has lost events of its own that others have"
      - alert: HearsayCloneSeen
        expr: increase(hearsay_clones_seen_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has met a copy of itself"
      - alert: HearsayRemoved
        expr: hearsay_removed == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} was removed from its cluster, and runs"
      - alert: HearsayQuorumsMissed
        expr: |
          sum by (instance) (rate(hearsay_quorum_wait_seconds_count{end="late"}[5m]))
            > 0.05 * sum by (instance) (rate(hearsay_quorum_wait_seconds_count[5m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "more than 5 % of the waits for a quorum at {{ $labels.instance }} end too late"
      - alert: HearsayOverloaded
        expr: increase(hearsay_writes_refused_total{code="Overloaded"}[5m]) > 0 or hearsay_pending_bytes > 0.5 * hearsay_pending_limit_bytes
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is written to faster than its disk takes"
      - alert: HearsayCommitsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(hearsay_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "one commit in a hundred takes more than {{ $value | humanizeDuration }} at {{ $labels.instance }}"
      - alert: HearsayEventLoopSlow
        expr: nodejs_eventloop_lag_p99_seconds{job="hearsay"} > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} stands still for {{ $value | humanizeDuration }} at a time"
      - alert: HearsayDeletesKept
        expr: hearsay_ghosts_blocked > 100000
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} remembers {{ $value }} deletes for a member that is away"
      - alert: HearsayProofsRefused
        expr: sum by (instance) (increase(hearsay_proofs_refused_total[10m])) > 20
        labels: { severity: ticket }
        annotations:
          summary: "somebody without the key, or with a bad token, keeps knocking at {{ $labels.instance }}"
      - alert: HearsayInternalErrors
        expr: increase(hearsay_http_internal_errors_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has failed to answer a request: a bug"
      - alert: HearsayRestarting
        expr: changes(process_start_time_seconds{job="hearsay"}[15m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} keeps ending and starting"
