# Alerts for Domicile nodes (docs/reference/metrics.md has the metrics). Distances differ, so what is slow is told beside what light takes there:
# no threshold in here is a number of milliseconds between regions.
#
# Scrape every node, each by itself:
#   scrape_configs:
#     - job_name: domicile
#       static_configs: [{ targets: ["n1.example.net:7471", "n2.example.net:7471"] }]
groups:
  - name: domicile
    rules:
      - alert: DomicileResidencyViolated
        expr: domicile_residency_violation_total > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: bytes were found where no rule allows them ({{ $labels.layer }})"
          action: "This must never happen. `domctl residency scan`, `domctl audit verify`; keep the node's disk and log."

      - alert: DomicileNodeDown
        expr: up{job="domicile"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "`domctl status details` says whether its shards go on."

      - alert: DomicileShardsWithoutLeader
        expr: domicile_group_leaderless > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} hears no leader of {{ $value }} shards"
          action: "On all nodes: a quorum is lost. On one: it is cut off from the others. `domctl status details`."

      - alert: DomicileShardsUnderCopied
        expr: sum by (policy) (domicile_group_under_copied) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} shards of policy {{ $labels.policy }} have fewer copies than it wants"
          action: "`domctl shard list --policy {{ $labels.policy }}`; a lost node is replaced with `domctl node decommission`."

      # Cables are no straight lines: 1.3 times the light in fibre between continents, up to 2.4 inside Europe.
      - alert: DomicilePeerFar
        expr: domicile_peer_rtt_seconds > 3 * domicile_peer_rtt_expected_seconds + 0.005
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} from {{ $labels.peer_region }}, more than three times what light takes"
          action: "The traffic takes a detour, or waits. `domctl region rtt --floor` shows all pairs."

      - alert: DomicilePeerLost
        expr: domicile_peer_nodes - (domicile_peer_connected or domicile_peer_nodes * 0) > 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $value }} nodes in {{ $labels.peer_region }}"
          action: "The node's log says why: `peer not connected`."

      - alert: DomicileWritesSlow
        expr: histogram_quantile(0.9, sum by (instance, op, le) (rate(domicile_op_floor_ratio_bucket{op=~"put|cas|delete|txn"}[10m]))) > 3
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: one {{ $labels.op }} in ten takes more than {{ $value | humanize }} times what the distances allow"
          action: "`domctl key explain KEY --op put` has the path. Disks (domicile_journal_fsync_seconds) and leaders far from writers are the usual causes."

      - alert: DomicileDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(domicile_journal_fsync_seconds_bucket[10m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the journal's disk takes {{ $value | humanizeDuration }} for one write in a hundred"
          action: "Every write waits for it."

      # Half of what leases bear. For two minutes, because a way that gets longer looks like drift for ten seconds.
      - alert: DomicileClockDrifts
        expr: abs(domicile_clock_drift_ratio) > 0.005
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: its clock and one in {{ $labels.peer_region }} differ in rate by {{ $value | humanizePercentage }}"
          action: "Beyond 1 % a strong read may be stale. Stop the node that differs from all regions, and look at its clock: docs/operations/install.md#clocks."

      - alert: DomicileDiskFull
        expr: domicile_journal_full == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the disk is full; it takes no writes"
          action: "Make room: docs/operations/recovery.md#full-disk."

      - alert: DomicileEraseLate
        expr: domicile_erase_late > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has bytes that should be gone, of {{ $value }} replicas"
          action: "Longer than erase_within of their policy: docs/concepts/erasure.md has the causes."

      - alert: DomicileLedgerUncovered
        expr: domicile_ledger_head_age_seconds > 300
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: what its ledger says since {{ $value | humanizeDuration }} is covered by no head that meta keeps"
          action: "Meta has no leader, or this node does not reach it: `domctl audit heads`."

      - alert: DomicileCertificateEnds
        expr: domicile_cert_not_after_timestamp_seconds - time() < 21 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: its certificate ends in {{ $value | humanizeDuration }}"
          action: "Make a new one and send the node SIGHUP: docs/operations/certificates.md."
