# Prometheus alerting rules. The runbooks are in docs/operate/alerts.md.
# Each job whose name starts with "holdfast" is treated as a separate cluster. Adjust the thresholds to your workload.
groups:
  - name: holdfast-nodes
    rules:
      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Prometheus has not reached this node for a minute. Restart or replace it. Until then, the cluster tolerates one failure fewer."
          runbook: docs/operate/alerts.md#holdfastnodedown
      - alert: HoldfastRestarts
        expr: changes(process_start_time_seconds{job=~"holdfast.*"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: "The node started {{ $value }} times in 30 minutes. Check its log for disk errors, and check whether it ran out of memory or was restarted by a supervisor."
          runbook: docs/operate/alerts.md#holdfastrestarts
      - alert: HoldfastNotReady
        expr: (holdfast_ready == 0) unless on (job) (max by (job) (holdfast_ready) == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          description: "Other nodes are ready. GET /readyz?verbose on this node shows which check is failing."
          runbook: docs/operate/alerts.md#holdfastnotready
      - alert: HoldfastDescriptorsNearlyOut
        expr: process_open_fds{job=~"holdfast.*"} / process_max_fds{job=~"holdfast.*"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is nearly out of file descriptors"
          description: "{{ $value | humanizePercentage }} of the file descriptors are in use. At the limit, new clients have to wait. Raise the limit, or find the clients that hold the most connections."
          runbook: docs/operate/alerts.md#holdfastdescriptorsnearlyout
      - alert: HoldfastWallClockOff
        expr: abs(holdfast_wall_clock_ahead_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The wall clock of {{ $labels.instance }} is out of sync"
          description: "The clock differs from the leader's by {{ $value | humanizeDuration }}. Timestamps in histories and logs are wrong. Follow the runbook before you correct the time, because a fast correction by chrony can make leases unsafe."
          runbook: docs/operate/alerts.md#holdfastwallclockoff
      - alert: HoldfastClientsCrowded
        expr: holdfast_warning{about="clients"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached its connection limit"
          description: "The node is closing idle connections to make room. Raise the file descriptor limit, or find the clients that hold the most connections."
          runbook: docs/operate/alerts.md#holdfastclientscrowded
      - alert: HoldfastMemoryNearlyOut
        expr: holdfast_warning{about="memory"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is nearly out of memory"
          description: "More than 80% of the cgroup's memory limit is in use. At the limit, the operating system kills the process. Raise the limit, or find the clients with the most locks or connections."
          runbook: docs/operate/alerts.md#holdfastmemorynearlyout
      - alert: HoldfastTableFull
        expr: max by (job) (max_over_time(holdfast_warning{about="table_full"}[5m])) == 1
        labels: {severity: critical}
        annotations:
          summary: "The lock table of {{ $labels.job }} has reached its memory budget"
          description: "New locks of all applications fail with no_space or OOM. Renewals and releases still work. Free the locks that have leaked, or raise the nodes' memory limit."
          runbook: docs/operate/alerts.md#holdfasttablefull
      - alert: HoldfastTableNearlyFull
        expr: max by (job) (holdfast_table_bytes / (holdfast_table_bytes_max > 0)) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The lock table of {{ $labels.job }} is filling up"
          description: "{{ $value | humanizePercentage }} of the memory budget is in use. At 100%, new locks are rejected. Find the application that leaks locks, or raise the nodes' memory limit."
          runbook: docs/operate/alerts.md#holdfasttablenearlyfull
      - alert: HoldfastLogLinesLost
        expr: increase(holdfast_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping log lines"
          description: "{{ $value | humanize }} lines were dropped in 15 minutes. Requests are not affected. Check whether the disk of the log file is full, or whether nothing is reading the node's standard error."
          runbook: docs/operate/alerts.md#holdfastloglineslost
      - alert: HoldfastStalls
        expr: increase(holdfast_stalls_total[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps stalling"
          description: "The process paused for 2s or longer {{ $value | humanize }} times in 30 minutes. Check whether its machine is being suspended or migrated, or is short of CPU."
          runbook: docs/operate/alerts.md#holdfaststalls
      - alert: HoldfastStrangers
        # An occasional port scan is normal, so alert only on sustained traffic.
        expr: avg_over_time(holdfast_warning{about="strangers"}[15m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps receiving invalid connections"
          description: "For {{ $value | humanizePercentage }} of the last 15 minutes, the node was closing connections that used neither valid HTTP nor the peer protocol. Find their source and block it."
          runbook: docs/operate/alerts.md#holdfaststrangers

  - name: holdfast-certificates
    rules:
      - alert: HoldfastCertificateExpiring
        expr: holdfast_certificate_expires_timestamp_seconds - time() < (clamp_max(holdfast_certificate_lifetime_seconds / 4, 30 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 30 * 86400) >= (clamp_max(holdfast_certificate_lifetime_seconds / 10, 7 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 7 * 86400)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires soon"
          description: "The certificate expires in {{ $value | humanizeDuration }}. Run holdfast certs renew and copy the directory to the node, or replace the CA."
          runbook: docs/operate/alerts.md#holdfastcertificateexpiring
      - alert: HoldfastCertificateNearlyExpired
        expr: holdfast_certificate_expires_timestamp_seconds - time() < (clamp_max(holdfast_certificate_lifetime_seconds / 10, 7 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 7 * 86400)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} is about to expire, or has expired"
          description: "Clients and peers cannot connect to a node whose certificate has expired. Renew it now. The node does not need a restart."
          runbook: docs/operate/alerts.md#holdfastcertificatenearlyexpired
      - alert: HoldfastClientCertificateExpiring
        expr: max by (job) (holdfast_warning{about="client_certificates"}) == 1
        labels: {severity: warning}
        annotations:
          summary: "A client certificate for {{ $labels.job }} expires soon"
          description: "When the certificate expires, the client is disconnected and loses its locks. Run holdfast cluster status to find the client, and renew its certificate."
          runbook: docs/operate/alerts.md#holdfastclientcertificateexpiring
      - alert: HoldfastIssuerKeysMissing
        expr: holdfast_warning{about="issuers"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no keys for an identity token issuer"
          description: "The node rejects all identity tokens from that issuer. Run holdfast cluster status to see the issuer and the cause."
          runbook: docs/operate/alerts.md#holdfastissuerkeysmissing
      - alert: HoldfastCertificateReloadFails
        expr: holdfast_certificate_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reload its certificates"
          description: "The node is still using the previous files, but may fail to start with the new ones. Check its log for the file and the error."
          runbook: docs/operate/alerts.md#holdfastcertificatereloadfails

  - name: holdfast-cluster
    rules:
      - alert: HoldfastNotServing
        expr: max by (job) (holdfast_ready) == 0 or max by (job) (up{job=~"holdfast.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} is unavailable"
          description: "No node is ready. Holders cannot renew, so they stop their work. Leases do not expire without a quorum. Bring a majority of the nodes back. GET /readyz?verbose on each node shows which check is failing."
          runbook: docs/operate/alerts.md#holdfastnotserving
      - alert: HoldfastTargetsMissing
        expr: max by (job) (count_over_time(up{job=~"holdfast.*"}[7d])) unless max by (job) (up{job=~"holdfast.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no targets for {{ $labels.job }}"
          description: "No other alert can fire for this cluster. Check whether the pods or their Service were deleted, or service discovery is broken."
          runbook: docs/operate/alerts.md#holdfasttargetsmissing
      - alert: HoldfastSplitBrain
        # A ready leader has a majority, so two of them mean two clusters, even if those cannot reach each other.
        expr: >-
          max by (job) (holdfast_warning{about="other_clusters"}) == 1
          or count by (job) (holdfast_is_leader == 1 and on (job, instance) holdfast_ready == 1) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Split brain: two clusters are granting the locks of {{ $labels.job }}"
          description: "A lock can have two holders. An old site or a copy may be running alongside its replacement. Decide which cluster to keep, and stop all nodes of the other."
          runbook: docs/operate/alerts.md#holdfastsplitbrain
      - alert: HoldfastDiverged
        expr: holdfast_ready_check{check="diverged"} == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has diverged from its cluster"
          description: "The leader is missing entries that this node has committed, so disks were rolled back or copied, and fencing tokens may repeat. Stop the clients and any copies, keep all data directories, and follow the rollback runbook: docs/operate/disk-rollbacks.md#recover-from-a-disk-rollback"
          runbook: docs/operate/alerts.md#holdfastdiverged
      - alert: HoldfastReplicasDiffer
        # The counter keeps the alert firing for a mismatch that a later match has cleared.
        expr: >-
          max by (job) (holdfast_warning{about="replicas"}) == 1
          or max by (job) (increase(holdfast_replica_mismatches_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} disagree about their locks"
          description: "Two nodes had different lock tables at the same log index, so a lock can have two holders. Do not restart any node. Stop the clients, and follow docs/operate/replica-mismatch.md"
          runbook: docs/operate/alerts.md#holdfastreplicasdiffer
      - alert: HoldfastTwoLeaders
        expr: >-
          sum by (job) (holdfast_is_leader) > 1
          unless count by (job) (holdfast_is_leader == 1 and on (job, instance) holdfast_ready == 1) > 1
          unless max by (job) (holdfast_warning{about=~"other_clusters|disk_hangs"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Two nodes of {{ $labels.job }} claim to be the leader"
          description: "One of them is not ready, most likely because of a network partition. Check the network between the nodes' peer ports."
          runbook: docs/operate/alerts.md#holdfasttwoleaders
      - alert: HoldfastTwoVoters
        # A node that is not ready may have an outdated member list. The delay leaves time to replace a node.
        expr: max by (job) (holdfast_voters and on (job, instance) holdfast_ready == 1) == 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has only two voters"
          description: "The cluster is unavailable if either voter fails or restarts. Add a third voter."
          runbook: docs/operate/alerts.md#holdfasttwovoters
      - alert: HoldfastLeaderChanges
        expr: max by (job) (increase(holdfast_leader_changes_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} keeps changing"
          description: "The leader changed {{ $value | humanize }} times in 15 minutes. Check for slow fsyncs, CPU starvation and network problems between the nodes. A longer election timeout only hides the cause."
          runbook: docs/operate/alerts.md#holdfastleaderchanges
      - alert: HoldfastFollowerSilent
        expr: max by (job, node) (holdfast_follower_last_contact_seconds) > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} is not responding to the leader"
          description: "The last response was {{ $value | humanizeDuration }} ago. The node is down, or its peer port is unreachable. If it is permanently lost, remove it and add a new node."
          runbook: docs/operate/alerts.md#holdfastfollowersilent
      - alert: HoldfastFollowerStalled
        expr: holdfast_warning{about="followers"} == 1 unless on (job) holdfast_follower_last_contact_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A follower of {{ $labels.job }} is not storing log entries"
          description: "The follower responds to the leader but makes no progress, which reduces fault tolerance. Run holdfast cluster status to find it, then check its disk and its log."
          runbook: docs/operate/alerts.md#holdfastfollowerstalled
      - alert: HoldfastPeerUnreachable
        # The peer is running if the leader hears from it, or if it has an open connection to any member.
        expr: >-
          rate(holdfast_peer_connect_failures_total[2m]) > 0
          and on (job, node) (holdfast_follower_last_contact_seconds < 2 or holdfast_peer_connections > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach node {{ $labels.node }}"
          description: "That node is running, but connections to its peer port fail. The cluster may not survive another failure. Check the firewall and the route between the two nodes."
          runbook: docs/operate/alerts.md#holdfastpeerunreachable
      - alert: HoldfastAddressNotStored
        expr: holdfast_warning{about="address"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has not stored the new address of {{ $labels.instance }}"
          description: "New members will not be able to reach this node. Run holdfast cluster status to see why the leader rejects the address."
          runbook: docs/operate/alerts.md#holdfastaddressnotstored
      - alert: HoldfastFollowerLags
        expr: max by (job, node) (holdfast_follower_lag_entries) > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} is lagging"
          description: "The node is {{ $value | humanize }} log entries behind, which reduces fault tolerance. Check whether it is down, or has a slower disk or network than the others."
          runbook: docs/operate/alerts.md#holdfastfollowerlags
      - alert: HoldfastAppliesLate
        expr: holdfast_warning{about="lag"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind in applying log entries"
          description: "The node has a backlog of committed entries, so requests through it are slow. Wait if it is catching up. Otherwise, give it more CPU."
          runbook: docs/operate/alerts.md#holdfastapplieslate
      - alert: HoldfastProgramsDiffer
        expr: count by (job) (count by (job, version) (holdfast_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run different versions"
          description: "{{ $value }} versions have been running for more than a day. The cluster works, but new features may be unavailable. Finish the upgrade or roll it back."
          runbook: docs/operate/alerts.md#holdfastprogramsdiffer
      - alert: HoldfastCallsFail
        expr: >-
          sum by (job, instance) (rate(holdfast_http_requests_total{status=~"5..",route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(holdfast_http_requests_total{route!="/readyz"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.instance }} are failing"
          description: "{{ $value | humanizePercentage }} of requests fail with a 5xx status. Check their error codes for the cause: no_leader, unknown_outcome, no_space or internal."
          runbook: docs/operate/alerts.md#holdfastcallsfail
      - alert: HoldfastCommandsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(holdfast_command_duration_seconds_bucket{path="log"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Write latency on {{ $labels.job }} is high"
          description: "The p99 latency is {{ $value | humanizeDuration }}, from arrival at the leader until a write is committed and applied. Check fsync latency, peer round-trip times and load."
          runbook: docs/operate/alerts.md#holdfastcommandsslow

  - name: holdfast-disk
    rules:
      - alert: HoldfastDiskFull
        expr: holdfast_disk_free_bytes < holdfast_disk_free_min_bytes
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: "Only {{ $value | humanize1024 }}B is free. The node rejects new acquires and gives up leadership if it can. Free some space, and it recovers automatically."
          runbook: docs/operate/alerts.md#holdfastdiskfull
      - alert: HoldfastDiskHangs
        expr: holdfast_warning{about="disk_hangs"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is not responding"
          description: "A write or fsync of the Raft log is hanging, so the node cannot store anything. Fix the disk, and do not stop any other node until then."
          runbook: docs/operate/alerts.md#holdfastdiskhangs
      - alert: HoldfastLogUnwritable
        expr: holdfast_ready_check{check="log"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory"
          description: "The file system is read-only or full, or the node is out of file descriptors. GET /readyz?verbose shows the cause."
          runbook: docs/operate/alerts.md#holdfastlogunwritable
      - alert: HoldfastDiskNearlyFull
        expr: >-
          (holdfast_disk_free_bytes < 16 * holdfast_disk_free_min_bytes
          or predict_linear(holdfast_disk_free_bytes[1h], 4 * 3600) < holdfast_disk_free_min_bytes
          and holdfast_disk_free_bytes < 0.5 * holdfast_disk_size_bytes)
          unless holdfast_disk_free_bytes < holdfast_disk_free_min_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is filling up"
          description: "The disk has less than 256 MiB free, or will be full within four hours at the current rate. Free some space before the node starts rejecting acquires."
          runbook: docs/operate/alerts.md#holdfastdisknearlyfull
      - alert: HoldfastSyncsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(holdfast_log_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "The p99 fsync latency is {{ $value | humanizeDuration }}. Latency close to the heartbeat interval can cause leader elections. Check what else is using the disk."
          runbook: docs/operate/alerts.md#holdfastsyncsslow
      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshot_failures_total[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "Snapshots are failing on {{ $labels.instance }} ({{ $labels.work }})"
          description: "{{ $value | humanize }} snapshots failed in 30 minutes. Without snapshots, the Raft log grows and lagging followers cannot catch up. Check the node's log for the cause."
          runbook: docs/operate/alerts.md#holdfastsnapshotsfail
      - alert: HoldfastOwnStoreDamaged
        expr: holdfast_node_stores_set_aside > 0 or holdfast_node_store_stopped > 0
        labels: {severity: warning}
        annotations:
          summary: "The lock history store on {{ $labels.instance }} is damaged"
          description: "Locks are not affected. The store was moved aside or has stopped accepting writes, and GET /readyz?verbose shows which. Check the disk."
          runbook: docs/operate/alerts.md#holdfastownstoredamaged

  - name: holdfast-backups
    rules:
      - alert: HoldfastBackupsFail
        expr: increase(holdfast_backup_failures_total[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its backups"
          description: "{{ $value | humanize }} attempts failed in 15 minutes. Requests are not affected. Check the node's log for the cause, such as a full disk, wrong permissions or a missing directory."
          runbook: docs/operate/alerts.md#holdfastbackupsfail
      - alert: HoldfastBackupOld
        # A restarted node reports 0 until its next backup, so include its earlier samples.
        expr: time() - max by (job) (max_over_time(holdfast_backup_last_success_timestamp_seconds[7d]) > 0) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is too old"
          description: "No node has written a scheduled backup for {{ $value | humanizeDuration }}. Check that the nodes with --backup-every are running, and read their logs."
          runbook: docs/operate/alerts.md#holdfastbackupold

  - name: holdfast-locks
    rules:
      - alert: HoldfastLossesAboveNormal
        # These locks were never released: their holders crashed, hung, or were cut off.
        expr: >-
          max by (job, group) (sum by (job, instance, group)
          (increase(holdfast_lock_endings_total{cause=~"expired|session_expired"}[15m]))) > 3
          and max by (job, group) (sum by (job, instance, group)
          (rate(holdfast_lock_endings_total{cause=~"expired|session_expired"}[15m])))
          > 3 * max by (job, group) (sum by (job, instance, group)
          (rate(holdfast_lock_endings_total{cause=~"expired|session_expired"}[1d])))
        labels: {severity: warning}
        annotations:
          summary: "More leases than usual are expiring in group {{ $labels.group }}"
          description: "{{ $value | humanize }} leases in {{ $labels.job }} expired without a release in 15 minutes, over three times the rate of the last day. Check whether the holders crashed, hung or lost their connection."
          runbook: docs/operate/alerts.md#holdfastlossesabovenormal
      - alert: HoldfastQueueLong
        expr: max by (job, group) (holdfast_lock_queue_length + holdfast_lock_redis_waiters or holdfast_lock_queue_length) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many clients are waiting for locks in group {{ $labels.group }}"
          description: "{{ $value | humanize }} clients of {{ $labels.job }} are waiting. Run holdfast list --waiting to find the locks. See docs/operate/stuck-lock.md."
          runbook: docs/operate/alerts.md#holdfastqueuelong
      - alert: HoldfastWaitsLong
        # The p90 wait time has doubled within an hour, and is over 5 seconds.
        expr: >-
          histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m])))
          > 2 * histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m] offset 1h)))
          and histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Wait times are rising for locks in group {{ $labels.group }}"
          description: "The p90 wait time is {{ $value | humanizeDuration }}, more than twice as long as an hour ago. Check whether more clients want these locks, or hold them for longer."
          runbook: docs/operate/alerts.md#holdfastwaitslong
      - alert: HoldfastLockHeldTooLong
        # Ignore nodes that are not ready, because their state may be stale.
        expr: max by (job, group) (holdfast_lock_no_progress_seconds unless on (job, instance) holdfast_ready == 0) > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A lock in group {{ $labels.group }} is stuck"
          description: "Clients have been trying to acquire the lock for {{ $value | humanizeDuration }} without success. Run holdfast list --stuck to find the lock and its holder."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastWaitTooLong
        expr: >-
          max by (job, group) (holdfast_lock_longest_wait_seconds unless on (job, instance) holdfast_ready == 0) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A client has waited too long for a lock in group {{ $labels.group }}"
          description: "The client has been waiting for {{ $value | humanizeDuration }}. The lock is stuck, or other clients keep getting it first. Run holdfast list --waiting to find the lock."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastHoldsOverdue
        expr: max by (job, group) (holdfast_lock_overdue_holds unless on (job, instance) holdfast_ready == 0) >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Leases in group {{ $labels.group }} are not being renewed"
          description: "{{ $value | humanize }} renewals are overdue, so a host may be down. Run holdfast top to find the host."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastRenewMarginsSmall
        # More than 1% of renewals arrive with less than a fifth of the lease left.
        expr: >-
          sum by (job, group) (rate(holdfast_lock_renew_margin_ratio_bucket{le="0.2"}[10m]))
          / sum by (job, group) (rate(holdfast_lock_renew_margin_ratio_count[10m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Leases in group {{ $labels.group }} are being renewed close to expiry"
          description: "{{ $value | humanizePercentage }} of renewals arrive with less than a fifth of the lease left, so a short pause could cost a client its lock. Renew after a third of the TTL, or use longer TTLs."
          runbook: docs/operate/alerts.md#holdfastrenewmarginssmall

  - name: holdfast-redis
    rules:
      - alert: HoldfastRedisFull
        expr: max by (job) (holdfast_warning{about="redis_full"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The Redis key space of {{ $labels.job }} is full"
          description: "New Redis locks and other writes fail with OOM. The console's Redis page shows which keys use the memory. Delete them, or raise redis_max_memory."
          runbook: docs/operate/alerts.md#holdfastredisfull
      - alert: HoldfastRedisNearlyFull
        expr: max by (job) (holdfast_redis_key_bytes / (holdfast_redis_key_bytes_max > 0)) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The Redis key space of {{ $labels.job }} is filling up"
          description: "{{ $value | humanizePercentage }} of redis_max_memory is in use, and keys are never evicted. The console's Redis page shows which keys use the memory."
          runbook: docs/operate/alerts.md#holdfastredisnearlyfull
      - alert: HoldfastRedisCommandsFail
        expr: >-
          sum by (job, instance) (rate(holdfast_redis_errors_total{error=~"LOADING|NOAUTH|NOPERM|OOM|WRONGPASS"}[5m]))
          / sum by (job, instance) (rate(holdfast_redis_commands_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Redis commands are failing on {{ $labels.instance }}"
          description: "{{ $value | humanizePercentage }} of commands fail because there is no leader, the key space is full, or access is denied. The console's Redis page shows a count for each error."
          runbook: docs/operate/alerts.md#holdfastrediscommandsfail
      - alert: HoldfastRedisClientsRefused
        expr: holdfast_warning{about="redis_clients"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The Redis port of {{ $labels.instance }} is rejecting connections"
          description: "The Redis port has reached its connection limit. The console's Redis page shows which clients have the most connections."
          runbook: docs/operate/alerts.md#holdfastredisclientsrefused
      - alert: HoldfastRedisStrayWrites
        expr: holdfast_warning{about="redis_stray_writes"} == 1
        labels: {severity: critical}
        annotations:
          summary: "A client is still writing to the old Redis of {{ $labels.job }}"
          description: "The client is still using the old address after the take-over, so its locks can have two holders. Run holdfast redis status to list the keys."
          runbook: docs/operate/alerts.md#holdfastredisstraywrites
      - alert: HoldfastRedisUpstreamUnusable
        expr: holdfast_warning{about="redis_upstream"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a problem with the old Redis"
          description: "The node may be unable to reach the old Redis, be connected to the wrong one, not be forwarding, or have rejected a key that was not migrated. Run holdfast redis status to see the cause."
          runbook: docs/operate/alerts.md#holdfastredisupstreamunusable
