# Alerts for Prometheus. What each means and what to do: docs/operate/alerts.md.
# They take every job whose name begins with "holdfast" for a cluster of its own. Numbers are to be adapted.
groups:
  - name: holdfast-nodes
    rules:
      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Prometheus has not reached this node for a minute. Start it again, or replace it; until then the cluster survives one failure less."
          runbook: docs/operate/alerts.md#holdfastnodedown
      - alert: HoldfastRestarts
        expr: changes(process_start_time_seconds{job=~"holdfast.*"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} starts again and again"
          description: "{{ $value }} starts within half an hour. Its log says why it stops: a damaged or failing disk, memory, or whoever restarts it."
          runbook: docs/operate/alerts.md#holdfastrestarts
      - alert: HoldfastNotReady
        expr: (holdfast_ready == 0) unless on (job) (max by (job) (holdfast_ready) == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is up and does not serve"
          description: "Other nodes serve, this one does not. GET /readyz?verbose on it tells what it lacks."
          runbook: docs/operate/alerts.md#holdfastnotready
      - alert: HoldfastDescriptorsNearlyOut
        expr: process_open_fds{job=~"holdfast.*"} / process_max_fds{job=~"holdfast.*"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is nearly out of file descriptors"
          description: "{{ $value | humanizePercentage }} are open, and further clients will have to wait. Raise the limit, or find the clients that keep so many connections."
          runbook: docs/operate/alerts.md#holdfastdescriptorsnearlyout
      - alert: HoldfastWallClockOff
        expr: abs(holdfast_wall_clock_ahead_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The wall clock of {{ $labels.instance }} is off"
          description: "It differs from the leader's by {{ $value | humanizeDuration }}. No lease is concerned; the times in histories and logs are. Look at the node's time synchronisation."
          runbook: docs/operate/alerts.md#holdfastwallclockoff
      - alert: HoldfastClientsCrowded
        expr: holdfast_warning{about="clients"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has as many clients as it may have"
          description: "Idle connections are closed to make room. Raise the limit of descriptors, or find the clients that keep so many connections."
          runbook: docs/operate/alerts.md#holdfastclientscrowded
      - alert: HoldfastMemoryNearlyOut
        expr: holdfast_warning{about="memory"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is nearly out of memory"
          description: "More than 80 % of what its control group allows are in use. The operating system kills the process at the limit. Raise the limit, or find out who keeps so many locks or connections."
          runbook: docs/operate/alerts.md#holdfastmemorynearlyout
      - alert: HoldfastLogLinesLost
        expr: increase(holdfast_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its log"
          description: "{{ $value | humanize }} lines were lost within 15 minutes. The node serves on. The disk of its log is full, or nobody reads its standard error."
          runbook: docs/operate/alerts.md#holdfastloglineslost
      - alert: HoldfastStalls
        expr: increase(holdfast_stalls_total[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stands still again and again"
          description: "{{ $value | humanize }} times within half an hour the process did nothing for 2 s or longer. Its machine is stopped or moved, or has too few processors for what runs on it."
          runbook: docs/operate/alerts.md#holdfaststalls
      - alert: HoldfastStrangers
        # A look at the ports now and then is no news; this one does not stop.
        expr: avg_over_time(holdfast_warning{about="strangers"}[15m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "Unauthenticated clients call {{ $labels.instance }} all the time"
          description: "For {{ $value | humanizePercentage }} of the last 15 minutes connections without valid HTTP or the peer protocol were closed. Find who else reaches these ports, and block them."
          runbook: docs/operate/alerts.md#holdfaststrangers

  - name: holdfast-certificates
    rules:
      - alert: HoldfastCertificateExpiring
        expr: holdfast_certificate_expires_timestamp_seconds - time() < (clamp_max(holdfast_certificate_lifetime_seconds / 4, 30 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 30 * 86400) >= (clamp_max(holdfast_certificate_lifetime_seconds / 10, 7 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 7 * 86400)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires soon"
          description: "It has {{ $value | humanizeDuration }} left. Run holdfast certs renew and copy the folder to the node, or replace the CA."
          runbook: docs/operate/alerts.md#holdfastcertificateexpiring
      - alert: HoldfastCertificateNearlyExpired
        expr: holdfast_certificate_expires_timestamp_seconds - time() < (clamp_max(holdfast_certificate_lifetime_seconds / 10, 7 * 86400) or 0 * holdfast_certificate_expires_timestamp_seconds + 7 * 86400)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} is about to expire, or has expired"
          description: "Clients and peers cannot connect to a node whose certificate has expired. Renew it now; the node needs no restart."
          runbook: docs/operate/alerts.md#holdfastcertificatenearlyexpired
      - alert: HoldfastClientCertificateExpiring
        expr: max by (job) (holdfast_warning{about="client_certificates"}) == 1
        labels: {severity: warning}
        annotations:
          summary: "The certificate of a client of {{ $labels.job }} expires soon"
          description: "The client will then be disconnected, and lose its locks. holdfast cluster status names it. Renew its certificate."
          runbook: docs/operate/alerts.md#holdfastclientcertificateexpiring
      - alert: HoldfastIssuerKeysMissing
        expr: holdfast_warning{about="issuers"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no key of an issuer of identity tokens"
          description: "It refuses all tokens of that issuer. holdfast cluster status names the issuer and the cause."
          runbook: docs/operate/alerts.md#holdfastissuerkeysmissing
      - alert: HoldfastCertificateReloadFails
        expr: holdfast_certificate_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate folder of {{ $labels.instance }} is not valid"
          description: "The node uses the previous files, but would not start again. Its log names the file and the problem."
          runbook: docs/operate/alerts.md#holdfastcertificatereloadfails

  - name: holdfast-cluster
    rules:
      - alert: HoldfastNotServing
        expr: max by (job) (holdfast_ready) == 0 or max by (job) (up{job=~"holdfast.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} serves"
          description: "There is no leader with a majority, or no node that can serve. Holders cannot renew, so they stop their work; no lease ends. Bring a majority of the nodes back; GET /readyz?verbose on each tells what it lacks."
          runbook: docs/operate/alerts.md#holdfastnotserving
      - alert: HoldfastTargetsMissing
        expr: max by (job) (count_over_time(up{job=~"holdfast.*"}[7d])) unless max by (job) (up{job=~"holdfast.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All nodes of {{ $labels.job }} have vanished from Prometheus"
          description: "There is no target left, so no other alert can fire. The pods or their Service were deleted, or the discovery is broken."
          runbook: docs/operate/alerts.md#holdfasttargetsmissing
      - alert: HoldfastSplitBrain
        # A ready leader has a majority, so two of them show two clusters, also if these do not reach each other.
        expr: >-
          max by (job) (holdfast_warning{about="other_clusters"}) == 1
          or count by (job) (holdfast_is_leader == 1 and on (job, instance) holdfast_ready == 1) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Split brain: two clusters grant the locks of {{ $labels.job }}"
          description: "A lock can have two holders. An old site or a copy runs beside its successor. Decide which cluster stays, and stop all nodes of the other one."
          runbook: docs/operate/alerts.md#holdfastsplitbrain
      - alert: HoldfastDiverged
        expr: holdfast_ready_check{check="diverged"} == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has diverged from its cluster"
          description: "The leader is missing entries that this node has committed, so disks were rolled back or copied, and fencing tokens may repeat. Stop the clients and any copies, keep all data directories, and follow the rollback runbook: docs/operate/backup.md#lift-the-fences-after-reverted-disks"
          runbook: docs/operate/alerts.md#holdfastdiverged
      - alert: HoldfastTwoLeaders
        expr: >-
          sum by (job) (holdfast_is_leader) > 1
          unless count by (job) (holdfast_is_leader == 1 and on (job, instance) holdfast_ready == 1) > 1
          unless max by (job) (holdfast_warning{about=~"other_clusters|disk_hangs"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Two nodes of {{ $labels.job }} take themselves for the leader"
          description: "One of them is not ready, most likely because it is cut off from the others. Mend the network between the nodes (their peer ports)."
          runbook: docs/operate/alerts.md#holdfasttwoleaders
      - alert: HoldfastLeaderChanges
        expr: max by (job) (increase(holdfast_leader_changes_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changes again and again"
          description: "{{ $value | humanize }} changes within 15 minutes. Look for slow syncs, nodes without processor time, a bad network between the nodes; longer election timeouts hide it."
          runbook: docs/operate/alerts.md#holdfastleaderchanges
      - alert: HoldfastFollowerSilent
        expr: max by (job, node) (holdfast_follower_last_contact_seconds) > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} does not hear of node {{ $labels.node }}"
          description: "For {{ $value | humanizeDuration }}. The node is down, or the way to its peer port is closed. If it is gone for good, remove it and let another one in."
          runbook: docs/operate/alerts.md#holdfastfollowersilent
      - alert: HoldfastFollowerStalled
        expr: holdfast_warning{about="followers"} == 1 unless on (job) holdfast_follower_last_contact_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A follower of {{ $labels.job }} stores no log entries"
          description: "It answers the leader and makes no progress, so it is no help against a failure. holdfast cluster status names it. Look at its disk and its log."
          runbook: docs/operate/alerts.md#holdfastfollowerstalled
      - alert: HoldfastPeerUnreachable
        # The peer is running if the leader hears from it, or if it has an open connection to any member.
        expr: >-
          rate(holdfast_peer_connect_failures_total[2m]) > 0
          and on (job, node) (holdfast_follower_last_contact_seconds < 2 or holdfast_peer_connections > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not reach node {{ $labels.node }}"
          description: "That node is running, but connections to its peer port fail. The cluster may not survive another failure. Check the firewall and the route between the two nodes."
          runbook: docs/operate/alerts.md#holdfastpeerunreachable
      - alert: HoldfastAddressNotStored
        expr: holdfast_warning{about="address"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The cluster does not store the new address of {{ $labels.instance }}"
          description: "New members will not reach this node. holdfast cluster status says why the leader refuses the address."
          runbook: docs/operate/alerts.md#holdfastaddressnotstored
      - alert: HoldfastFollowerLags
        expr: max by (job, node) (holdfast_follower_lag_entries) > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} lags behind"
          description: "By {{ $value | humanize }} log entries. It is down, or its disk or network is slower than the others'. While it lags it is no help against a failure."
          runbook: docs/operate/alerts.md#holdfastfollowerlags
      - alert: HoldfastAppliesLate
        expr: holdfast_warning{about="lag"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up with what was agreed on"
          description: "Many committed entries are not applied there yet. Calls through this node are slow until they are. It is catching up, or lacks processor time."
          runbook: docs/operate/alerts.md#holdfastapplieslate
      - alert: HoldfastProgramsDiffer
        expr: count by (job) (count by (job, version) (holdfast_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run different programs"
          description: "{{ $value }} versions for more than a day. That works, but the cluster does not get what the newer one brings. Go on with the upgrade, or go back."
          runbook: docs/operate/alerts.md#holdfastprogramsdiffer
      - alert: HoldfastCallsFail
        expr: >-
          sum by (job, instance) (rate(holdfast_http_requests_total{status=~"5..",route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(holdfast_http_requests_total{route!="/readyz"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Calls to {{ $labels.instance }} fail"
          description: "{{ $value | humanizePercentage }} of the calls end with a 5xx. The codes say why: no_leader, unknown_outcome, no_space, internal."
          runbook: docs/operate/alerts.md#holdfastcallsfail
      - alert: HoldfastCommandsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(holdfast_command_duration_seconds_bucket{path="log"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changes take long on {{ $labels.job }}"
          description: "One in a hundred takes {{ $value | humanizeDuration }} from its arrival at the leader until it is committed and applied. Look at syncs, round trips and the load."
          runbook: docs/operate/alerts.md#holdfastcommandsslow

  - name: holdfast-disk
    rules:
      - alert: HoldfastDiskFull
        expr: holdfast_disk_free_bytes < holdfast_disk_free_min_bytes
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: "{{ $value | humanize1024 }}B are free. The node takes no new acquires and does not lead. Make room: it serves again by itself."
          runbook: docs/operate/alerts.md#holdfastdiskfull
      - alert: HoldfastDiskHangs
        expr: holdfast_warning{about="disk_hangs"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} hangs"
          description: "A write or fsync of the log does not return, so the node stores nothing. Repair the disk, and stop no other node meanwhile."
          runbook: docs/operate/alerts.md#holdfastdiskhangs
      - alert: HoldfastLogUnwritable
        expr: holdfast_ready_check{check="log"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory"
          description: "The file system is read-only or full, or no file descriptor is left. GET /readyz?verbose tells which it is."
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
          summary: "The disk of {{ $labels.instance }} fills up"
          description: "It has less than 256 MiB left, or is full within four hours if it goes on like this. Make room before the node stops taking acquires."
          runbook: docs/operate/alerts.md#holdfastdisknearlyfull
      - alert: HoldfastSyncsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(holdfast_log_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "One in a hundred syncs takes {{ $value | humanizeDuration }}; near a heartbeat's length leaders change for no other reason. See what else uses the disk."
          runbook: docs/operate/alerts.md#holdfastsyncsslow
      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshot_failures_total[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "Snapshots fail on {{ $labels.instance }} ({{ $labels.work }})"
          description: "{{ $value | humanize }} within half an hour. Without snapshots the log grows and late followers cannot catch up. The node's log says why."
          runbook: docs/operate/alerts.md#holdfastsnapshotsfail
      - alert: HoldfastOwnStoreDamaged
        expr: holdfast_node_stores_set_aside > 0 or holdfast_node_store_stopped > 0
        labels: {severity: warning}
        annotations:
          summary: "The past of locks is damaged on {{ $labels.instance }}"
          description: "No lock is concerned. A damaged store was set aside, or takes nothing any more. Look at the disk; GET /readyz?verbose tells which it is."
          runbook: docs/operate/alerts.md#holdfastownstoredamaged

  - name: holdfast-backups
    rules:
      - alert: HoldfastBackupsFail
        expr: increase(holdfast_backup_failures_total[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its backups"
          description: "{{ $value | humanize }} tries failed within 15 minutes. The node serves on; its log says why: no room, no permission, a folder that is gone."
          runbook: docs/operate/alerts.md#holdfastbackupsfail
      - alert: HoldfastBackupOld
        # A restarted node counts from 0 until its next backup, so that what it said before is looked at as well.
        expr: time() - max by (job) (max_over_time(holdfast_backup_last_success_timestamp_seconds[7d]) > 0) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is old"
          description: "No node has taken one by its schedule for {{ $value | humanizeDuration }}. See whether the nodes with --backup-every run, and what their logs say."
          runbook: docs/operate/alerts.md#holdfastbackupold

  - name: holdfast-locks
    rules:
      - alert: HoldfastLossesAboveNormal
        # Nobody gave these holds back: their holders crashed, hung, or were cut off.
        expr: >-
          max by (job, group) (sum by (job, instance, group)
          (increase(holdfast_lock_endings_total{cause=~"expired|session_expired"}[15m]))) > 3
          and max by (job, group) (sum by (job, instance, group)
          (rate(holdfast_lock_endings_total{cause=~"expired|session_expired"}[15m])))
          > 3 * max by (job, group) (sum by (job, instance, group)
          (rate(holdfast_lock_endings_total{cause=~"expired|session_expired"}[1d])))
        labels: {severity: warning}
        annotations:
          summary: "Leases below {{ $labels.group }} expire more than usual"
          description: "{{ $value | humanize }} holds of {{ $labels.job }} ran out within 15 minutes without a release, more than three times the rate of the last day. Look at the holders: crashed, hung, or cut off."
          runbook: docs/operate/alerts.md#holdfastlossesabovenormal
      - alert: HoldfastQueueLong
        expr: max by (job, group) (holdfast_lock_queue_length + holdfast_lock_redis_waiters or holdfast_lock_queue_length) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many wait for locks below {{ $labels.group }}"
          description: "{{ $value | humanize }} clients of {{ $labels.job }} wait. holdfast list --waiting names the locks. See docs/operate/stuck-lock.md."
          runbook: docs/operate/alerts.md#holdfastqueuelong
      - alert: HoldfastWaitsLong
        # Nine of ten wait at most so long, which is twice as long as an hour ago, and long.
        expr: >-
          histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m])))
          > 2 * histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m] offset 1h)))
          and histogram_quantile(0.9, max by (job, group, le) (rate(holdfast_lock_waited_seconds_bucket[10m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Waits for locks below {{ $labels.group }} get longer"
          description: "One in ten who get such a lock has waited {{ $value | humanizeDuration }} or more, twice as long as an hour ago. There are more who want it, or holds last longer."
          runbook: docs/operate/alerts.md#holdfastwaitslong
      - alert: HoldfastLockHeldTooLong
        # A node that does not serve has an old state.
        expr: max by (job, group) (holdfast_lock_no_progress_seconds unless on (job, instance) holdfast_ready == 0) > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A lock below {{ $labels.group }} is stuck"
          description: "Clients have wanted it for {{ $value | humanizeDuration }}, and none has got it. holdfast list --stuck names the lock and its holder."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastWaitTooLong
        expr: >-
          max by (job, group) (holdfast_lock_longest_wait_seconds unless on (job, instance) holdfast_ready == 0) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A client has long waited for a lock below {{ $labels.group }}"
          description: "For {{ $value | humanizeDuration }}. The lock is stuck, or others get it first. holdfast list --waiting names it."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastHoldsOverdue
        expr: max by (job, group) (holdfast_lock_overdue_holds unless on (job, instance) holdfast_ready == 0) >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Holds below {{ $labels.group }} are no longer renewed"
          description: "{{ $value | humanize }} renewals are overdue, so a host may have died. holdfast top names it."
          runbook: docs/operate/stuck-lock.md
      - alert: HoldfastRenewMarginsSmall
        # One in a hundred renewals comes when less than a fifth of the lease is left.
        expr: >-
          sum by (job, group) (rate(holdfast_lock_renew_margin_ratio_bucket{le="0.2"}[10m]))
          / sum by (job, group) (rate(holdfast_lock_renew_margin_ratio_count[10m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients renew locks below {{ $labels.group }} nearly too late"
          description: "{{ $value | humanizePercentage }} of the renewals come when less than a fifth of the lease is left. Renew after a third of the TTL, or take longer TTLs; a client that pauses this long is about to lose its lock."
          runbook: docs/operate/alerts.md#holdfastrenewmarginssmall

  - name: holdfast-redis
    rules:
      - alert: HoldfastRedisFull
        expr: max by (job) (holdfast_warning{about="redis_full"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The Redis key space of {{ $labels.job }} is full"
          description: "Takes and other writes are refused with OOM. The console's Redis page shows which keys fill it. Delete them, or raise redis_max_memory."
          runbook: docs/operate/alerts.md#holdfastredisfull
      - alert: HoldfastRedisNearlyFull
        expr: max by (job) (holdfast_redis_key_bytes / (holdfast_redis_key_bytes_max > 0)) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The Redis key space of {{ $labels.job }} fills up"
          description: "{{ $value | humanizePercentage }} are in use, and nothing is evicted. The console's Redis page shows which keys fill it."
          runbook: docs/operate/alerts.md#holdfastredisnearlyfull
      - alert: HoldfastRedisCommandsFail
        expr: >-
          sum by (job, instance) (rate(holdfast_redis_errors_total{error=~"LOADING|NOAUTH|NOPERM|OOM|WRONGPASS"}[5m]))
          / sum by (job, instance) (rate(holdfast_redis_commands_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Redis commands at {{ $labels.instance }} fail"
          description: "{{ $value | humanizePercentage }} are refused for lack of a leader, of memory or of rights. The console's Redis page counts each error."
          runbook: docs/operate/alerts.md#holdfastrediscommandsfail
      - alert: HoldfastRedisClientsRefused
        expr: holdfast_warning{about="redis_clients"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The Redis port of {{ $labels.instance }} refuses clients"
          description: "It is at its limit of connections. The console's Redis page shows who has the most."
          runbook: docs/operate/alerts.md#holdfastredisclientsrefused
      - alert: HoldfastRedisStrayWrites
        expr: holdfast_warning{about="redis_stray_writes"} == 1
        labels: {severity: critical}
        annotations:
          summary: "A program still writes to the old Redis of {{ $labels.job }}"
          description: "It has the old address after the take-over, so its locks can have two holders. holdfast redis status names the keys."
          runbook: docs/operate/alerts.md#holdfastredisstraywrites
      - alert: HoldfastRedisUpstreamUnusable
        expr: holdfast_warning{about="redis_upstream"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not use the old Redis as it should"
          description: "It does not reach it, reaches another one, does not forward, or has refused a key that stayed there. holdfast redis status says why."
          runbook: docs/operate/alerts.md#holdfastredisupstreamunusable
