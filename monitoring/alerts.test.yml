# Tests when each alert in alerts.yml starts to fire. Run with: promtool test rules monitoring/alerts.test.yml
# Each case queries all firing alerts, so it also checks that no other alert fires.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m # HoldfastNodeDown
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '1x9 0x20'}
      - {series: 'holdfast_ready{job="holdfast",instance="n1"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastNodeDown"}', value: 1}]
  - interval: 1m # HoldfastRestarts
    input_series:
      - {series: 'process_start_time_seconds{job="holdfast",instance="n1"}', values: '100x10 200x10 300x10 400x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 29m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HoldfastRestarts"}', value: 1}]
  - interval: 1m # HoldfastNotReady
    input_series:
      - {series: 'holdfast_ready{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'holdfast_ready{job="holdfast",instance="n2"}', values: '1x9 0x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="HoldfastNotReady"}', value: 1}]
  - interval: 1m # HoldfastDescriptorsNearlyOut
    input_series:
      - {series: 'process_open_fds{job="holdfast",instance="n1"}', values: '900x10 901x20'}
      - {series: 'process_max_fds{job="holdfast",instance="n1"}', values: '1000x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastDescriptorsNearlyOut"}', value: 1}]
  - interval: 1m # HoldfastWallClockOff
    input_series:
      - {series: 'holdfast_wall_clock_ahead_seconds{job="holdfast",instance="n1"}', values: '-5x10 -5.5x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastWallClockOff"}', value: 1}]
  - interval: 1m # HoldfastCertificateExpiring
    input_series:
      - {series: 'holdfast_certificate_expires_timestamp_seconds{job="holdfast",instance="n1",file="tls.crt"}', values: '2592600x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastCertificateExpiring"}', value: 1}]
  - interval: 1m # HoldfastCertificateNearlyExpired
    input_series:
      - {series: 'holdfast_certificate_expires_timestamp_seconds{job="holdfast",instance="n1",file="tls.crt"}', values: '605400x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastCertificateNearlyExpired"}', value: 1}]
  - interval: 1m # HoldfastCertificateReloadFails
    input_series:
      - {series: 'holdfast_certificate_reload_failed{job="holdfast",instance="n1"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastCertificateReloadFails"}', value: 1}]
  - interval: 1m # HoldfastClientsCrowded
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="clients"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastClientsCrowded"}', value: 1}]
  - interval: 1m # HoldfastMemoryNearlyOut
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="memory"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastMemoryNearlyOut"}', value: 1}]
  - interval: 1m # HoldfastTableFull
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="table_full"}', values: '0x10 1 0 0 1 0x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastTableFull"}', value: 1}]
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - interval: 1m # HoldfastTableNearlyFull
    input_series:
      - {series: 'holdfast_table_bytes{job="holdfast",instance="n1"}', values: '79x10 80x10'}
      - {series: 'holdfast_table_bytes_max{job="holdfast",instance="n1"}', values: '100x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="HoldfastTableNearlyFull"}', value: 1}]
  - interval: 1m # HoldfastLogLinesLost
    input_series:
      - {series: 'holdfast_log_lines_dropped_total{job="holdfast",instance="n1"}', values: '7x20 8x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 22m
        exp_samples: [{labels: '{alertname="HoldfastLogLinesLost"}', value: 1}]
  - interval: 1m # HoldfastStalls
    input_series:
      - {series: 'holdfast_stalls_total{job="holdfast",instance="n1"}', values: '0x10 1x5 2x5 3+1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 26m
        exp_samples: [{labels: '{alertname="HoldfastStalls"}', value: 1}]
  - interval: 1m # HoldfastStrangers
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="strangers"}', values: '1x3 0x20 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HoldfastStrangers"}', value: 1}]
  - interval: 1m # HoldfastNotServing
    input_series:
      - {series: 'holdfast_ready{job="holdfast",instance="n1"}', values: '1x10 0x20'}
      - {series: 'holdfast_ready{job="holdfast",instance="n2"}', values: '0x30'}
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastNotServing"}', value: 1}]
  - interval: 1m # HoldfastReplicasDiffer
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="replicas"}', values: '0x9 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="HoldfastReplicasDiffer"}', value: 1}]
  - interval: 1m # HoldfastReplicasDiffer
    input_series:
      - {series: 'holdfast_replica_mismatches_total{job="holdfast",instance="n1"}', values: '0x9 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 26m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="HoldfastReplicasDiffer"}', value: 1}]
  - interval: 1m # HoldfastTwoLeaders
    input_series:
      - {series: 'holdfast_is_leader{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'holdfast_is_leader{job="holdfast",instance="n2"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="HoldfastTwoLeaders"}', value: 1}]
  - interval: 1m # HoldfastTwoVoters
    input_series:
      - {series: 'holdfast_voters{job="holdfast",instance="n1"}', values: '3x9 2x60'}
      - {series: 'holdfast_voters{job="holdfast",instance="n3"}', values: '3x70'}
      - {series: 'holdfast_ready{job="holdfast",instance="n1"}', values: '1x70'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 39m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 41m
        exp_samples: [{labels: '{alertname="HoldfastTwoVoters"}', value: 1}]
  - interval: 1m # HoldfastLeaderChanges
    input_series:
      - {series: 'holdfast_leader_changes_total{job="holdfast",instance="n1"}', values: '1x20 2+1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 23m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 34m
        exp_samples: [{labels: '{alertname="HoldfastLeaderChanges"}', value: 1}]
  - interval: 1m # HoldfastFollowerSilent
    input_series:
      - {series: 'holdfast_follower_last_contact_seconds{job="holdfast",instance="n1",node="2"}', values: '0.1x10 30x5 31+60x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 18m
        exp_samples: [{labels: '{alertname="HoldfastFollowerSilent"}', value: 1}]
  - interval: 1m # HoldfastFollowerLags
    input_series:
      - {series: 'holdfast_follower_lag_entries{job="holdfast",instance="n1",node="2"}', values: '10000x10 10001x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 14m
        exp_samples: [{labels: '{alertname="HoldfastFollowerLags"}', value: 1}]
  - interval: 1m # HoldfastAppliesLate
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="lag"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 14m
        exp_samples: [{labels: '{alertname="HoldfastAppliesLate"}', value: 1}]
  - interval: 1m # HoldfastProgramsDiffer
    input_series:
      - {series: 'holdfast_build_info{job="holdfast",instance="n1",version="0.2.0"}', values: '1x1500'}
      - {series: 'holdfast_build_info{job="holdfast",instance="n2",version="0.1.0"}', values: '1x1500'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1439m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1441m
        exp_samples: [{labels: '{alertname="HoldfastProgramsDiffer"}', value: 1}]
  - interval: 1m # HoldfastCallsFail
    input_series:
      - {series: 'holdfast_http_requests_total{job="holdfast",instance="n1",route="/v1/locks/{name}/acquire",status="503",code="no_leader"}', values: '0+5x20 110+10x30'}
      - {series: 'holdfast_http_requests_total{job="holdfast",instance="n1",route="/v1/locks/{name}/acquire",status="200",code="ok"}', values: '0+100x60'}
      - {series: 'holdfast_http_requests_total{job="holdfast",instance="n1",route="/readyz",status="503",code="no_leader"}', values: '0+100x60'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HoldfastCallsFail"}', value: 1}]
  - interval: 1m # HoldfastCommandsSlow
    input_series:
      - {series: 'holdfast_command_duration_seconds_bucket{job="holdfast",instance="n1",path="log",le="1"}', values: '0+100x20 2090+90x30'}
      - {series: 'holdfast_command_duration_seconds_bucket{job="holdfast",instance="n1",path="log",le="2.5"}', values: '0+100x60'}
      - {series: 'holdfast_command_duration_seconds_bucket{job="holdfast",instance="n1",path="log",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HoldfastCommandsSlow"}', value: 1}]
  - interval: 1m # HoldfastDiskFull
    input_series:
      - {series: 'holdfast_disk_free_bytes{job="holdfast",instance="n1"}', values: '1000x10 15x1'}
      - {series: 'holdfast_disk_free_min_bytes{job="holdfast",instance="n1"}', values: '16x400'}
      - {series: 'holdfast_disk_size_bytes{job="holdfast",instance="n1"}', values: '1000x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples: [{labels: '{alertname="HoldfastDiskFull"}', value: 1}]
  - interval: 1m # HoldfastDiskNearlyFull
    input_series:
      - {series: 'holdfast_disk_free_bytes{job="holdfast",instance="n1"}', values: '256x10 255x20'}
      - {series: 'holdfast_disk_free_min_bytes{job="holdfast",instance="n1"}', values: '16x400'}
      - {series: 'holdfast_disk_size_bytes{job="holdfast",instance="n1"}', values: '1000x100'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastDiskNearlyFull"}', value: 1}]
  - interval: 1m # HoldfastDiskNearlyFull
    input_series:
      - {series: 'holdfast_disk_free_bytes{job="holdfast",instance="n1"}', values: '900x60 480-2x120'}
      - {series: 'holdfast_disk_free_min_bytes{job="holdfast",instance="n1"}', values: '16x400'}
      - {series: 'holdfast_disk_size_bytes{job="holdfast",instance="n1"}', values: '1000x400'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 59m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 170m
        exp_samples: [{labels: '{alertname="HoldfastDiskNearlyFull"}', value: 1}]
  - interval: 1m # HoldfastSyncsSlow
    input_series:
      - {series: 'holdfast_log_sync_duration_seconds_bucket{job="holdfast",instance="n1",le="0.05"}', values: '0+100x20 2090+90x30'}
      - {series: 'holdfast_log_sync_duration_seconds_bucket{job="holdfast",instance="n1",le="0.1"}', values: '0+100x60'}
      - {series: 'holdfast_log_sync_duration_seconds_bucket{job="holdfast",instance="n1",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HoldfastSyncsSlow"}', value: 1}]
  - interval: 1m # HoldfastSnapshotsFail
    input_series:
      - {series: 'holdfast_snapshot_failures_total{job="holdfast",instance="n1",work="build"}', values: '0x10 1x10 2+1x5 7x5'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: [{labels: '{alertname="HoldfastSnapshotsFail"}', value: 1}]
  - interval: 1m # HoldfastOwnStoreDamaged
    input_series:
      - {series: 'holdfast_node_stores_set_aside{job="holdfast",instance="n1"}', values: '0x10 1x10'}
      - {series: 'holdfast_node_store_stopped{job="holdfast",instance="n1"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastOwnStoreDamaged"}', value: 1}]
  - interval: 1m # HoldfastBackupsFail
    input_series:
      - {series: 'holdfast_backup_failures_total{job="holdfast",instance="n1"}', values: '0x10 1+1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{labels: '{alertname="HoldfastBackupsFail"}', value: 1}]
  - interval: 1m # HoldfastBackupOld
    input_series:
      - {series: 'holdfast_backup_last_success_timestamp_seconds{job="holdfast",instance="n1"}', values: '0x9 600x100 0x1500'}
      - {series: 'holdfast_backup_last_success_timestamp_seconds{job="holdfast",instance="n2"}', values: '0x1700'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1570m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1577m
        exp_samples: [{labels: '{alertname="HoldfastBackupOld"}', value: 1}]
  - interval: 1m # HoldfastLossesAboveNormal
    input_series:
      - {series: 'holdfast_lock_endings_total{job="holdfast",instance="n1",group="jobs/",cause="expired"}', values: '0+1x1440 1444+4x30'}
      - {series: 'holdfast_lock_endings_total{job="holdfast",instance="n2",group="jobs/",cause="expired"}', values: '0+1x1440 1444+4x30'}
      - {series: 'holdfast_lock_endings_total{job="holdfast",instance="n1",group="jobs/",cause="released"}', values: '0+50x1500'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1440m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1460m
        exp_samples: [{labels: '{alertname="HoldfastLossesAboveNormal"}', value: 1}]
  - interval: 1m # HoldfastQueueLong
    input_series:
      - {series: 'holdfast_lock_queue_length{job="holdfast",instance="n1",group="jobs/"}', values: '100x10 101x20'}
      - {series: 'holdfast_lock_queue_length{job="holdfast",instance="n2",group="jobs/"}', values: '100x10 101x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 22m
        exp_samples: [{labels: '{alertname="HoldfastQueueLong"}', value: 1}]
  - interval: 1m # HoldfastWaitsLong
    input_series:
      - {series: 'holdfast_lock_waited_seconds_bucket{job="holdfast",instance="n1",group="jobs/",le="5"}', values: '0+95x80 7610+10x40'}
      - {series: 'holdfast_lock_waited_seconds_bucket{job="holdfast",instance="n1",group="jobs/",le="15"}', values: '0+100x80 8100+100x40'}
      - {series: 'holdfast_lock_waited_seconds_bucket{job="holdfast",instance="n1",group="jobs/",le="60"}', values: '0+100x80 8100+100x40'}
      - {series: 'holdfast_lock_waited_seconds_bucket{job="holdfast",instance="n1",group="jobs/",le="+Inf"}', values: '0+100x80 8100+100x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 80m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 105m
        exp_samples: [{labels: '{alertname="HoldfastWaitsLong"}', value: 1}]
  - interval: 1m # HoldfastLockHeldTooLong
    input_series:
      - {series: 'holdfast_lock_no_progress_seconds{job="holdfast",instance="n1",group="jobs/"}', values: '0+60x20'}
      - {series: 'holdfast_lock_endings_total{job="holdfast",instance="n1",group="jobs/",cause="released"}', values: '0+1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastLockHeldTooLong"}', value: 1}]
  - interval: 1m # HoldfastWaitTooLong
    input_series:
      - {series: 'holdfast_lock_longest_wait_seconds{job="holdfast",instance="n1",group="jobs/"}', values: '0+60x20'}
      - {series: 'holdfast_lock_no_progress_seconds{job="holdfast",instance="n1",group="jobs/"}', values: '2x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples: [{labels: '{alertname="HoldfastWaitTooLong"}', value: 1}]
  - interval: 1m # HoldfastHoldsOverdue
    input_series:
      - {series: 'holdfast_lock_overdue_holds{job="holdfast",instance="n1",group="jobs/"}', values: '9x10 100x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="HoldfastHoldsOverdue"}', value: 1}]
  - interval: 1m # HoldfastQueueLong
    input_series:
      - {series: 'holdfast_lock_queue_length{job="holdfast",instance="n1",group="jobs/"}', values: '0x30'}
      - {series: 'holdfast_lock_redis_waiters{job="holdfast",instance="n1",group="jobs/"}', values: '100x10 101x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 22m
        exp_samples: [{labels: '{alertname="HoldfastQueueLong"}', value: 1}]
  - interval: 1m # HoldfastRenewMarginsSmall
    input_series:
      - {series: 'holdfast_lock_renew_margin_ratio_bucket{job="holdfast",instance="n1",group="jobs/",le="0.2"}', values: '0+1x30 32+2x40'}
      - {series: 'holdfast_lock_renew_margin_ratio_count{job="holdfast",instance="n1",group="jobs/"}', values: '0+100x80'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 55m
        exp_samples: [{labels: '{alertname="HoldfastRenewMarginsSmall"}', value: 1}]
  - interval: 1m # HoldfastRedisFull
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="redis_full"}', values: '0x10 1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastRedisFull"}', value: 1}]
  - interval: 1m # HoldfastRedisNearlyFull
    input_series:
      - {series: 'holdfast_redis_key_bytes{job="holdfast",instance="n1"}', values: '79x10 80x10'}
      - {series: 'holdfast_redis_key_bytes_max{job="holdfast",instance="n1"}', values: '100x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="HoldfastRedisNearlyFull"}', value: 1}]
  - interval: 1m # HoldfastRedisCommandsFail
    input_series:
      - {series: 'holdfast_redis_errors_total{job="holdfast",instance="n1",error="LOADING"}', values: '0+4x10 50+10x20'}
      - {series: 'holdfast_redis_commands_total{job="holdfast",instance="n1",command="set"}', values: '0+100x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: [{labels: '{alertname="HoldfastRedisCommandsFail"}', value: 1}]
  - interval: 1m # HoldfastRedisClientsRefused
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="redis_clients"}', values: '0x10 1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastRedisClientsRefused"}', value: 1}]
  - interval: 1m # HoldfastRedisStrayWrites
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="redis_stray_writes"}', values: '0x10 1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="HoldfastRedisStrayWrites"}', value: 1}]
  - interval: 1m # HoldfastRedisUpstreamUnusable
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="redis_upstream"}', values: '0x10 1x10'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 14m
        exp_samples: [{labels: '{alertname="HoldfastRedisUpstreamUnusable"}', value: 1}]
  - interval: 1m # HoldfastSplitBrain
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="other_clusters"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastSplitBrain"}', value: 1}]
  - interval: 1m # HoldfastFollowerStalled
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="followers"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastFollowerStalled"}', value: 1}]
  - interval: 1m # HoldfastAddressNotStored
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="address"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastAddressNotStored"}', value: 1}]
  - interval: 1m # HoldfastClientCertificateExpiring
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="client_certificates"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastClientCertificateExpiring"}', value: 1}]
  - interval: 1m # HoldfastIssuerKeysMissing
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="issuers"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastIssuerKeysMissing"}', value: 1}]
  - interval: 1m # HoldfastDiskHangs
    input_series:
      - {series: 'holdfast_warning{job="holdfast",instance="n1",about="disk_hangs"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastDiskHangs"}', value: 1}]
  - interval: 1m # HoldfastSplitBrain, between sites that do not reach each other
    input_series:
      - {series: 'holdfast_is_leader{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'holdfast_ready{job="holdfast",instance="n1"}', values: '1x30'}
      - {series: 'holdfast_is_leader{job="holdfast",instance="n4"}', values: '0x10 1x20'}
      - {series: 'holdfast_ready{job="holdfast",instance="n4"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastSplitBrain"}', value: 1}]
  - interval: 1m # HoldfastTargetsMissing, beside another cluster
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x10 stale'}
      - {series: 'up{job="holdfast-other",instance="o1"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastTargetsMissing"}', value: 1}]
  - interval: 1m # HoldfastLogUnwritable
    input_series:
      - {series: 'holdfast_ready_check{job="holdfast",instance="n1",check="log"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastLogUnwritable"}', value: 1}]
  - interval: 1m # HoldfastDiverged
    input_series:
      - {series: 'holdfast_ready_check{job="holdfast",instance="n1",check="diverged"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastDiverged"}', value: 1}]
  - interval: 1m # HoldfastPeerUnreachable, for the leader's blocked port but not for a dead node
    input_series:
      - {series: 'holdfast_peer_connect_failures_total{job="holdfast",instance="n2",node="1"}', values: '0x10 9+9x20'}
      - {series: 'holdfast_peer_connections{job="holdfast",instance="n2",node="1"}', values: '2x30'}
      - {series: 'holdfast_peer_connect_failures_total{job="holdfast",instance="n2",node="3"}', values: '0+9x30'}
      - {series: 'holdfast_peer_connections{job="holdfast",instance="n2",node="3"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastPeerUnreachable"}', value: 1}]
  - interval: 1m # HoldfastPeerUnreachable
    input_series:
      - {series: 'holdfast_peer_connect_failures_total{job="holdfast",instance="n2",node="3"}', values: '0x10 9+9x20'}
      - {series: 'holdfast_follower_last_contact_seconds{job="holdfast",instance="n1",node="3"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="HoldfastPeerUnreachable"}', value: 1}]
