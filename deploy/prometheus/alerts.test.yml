# For `promtool test rules`. Each alert fires for the job `weft`, and not for the near miss or short incident of `weft-2`.
rule_files: [alerts.yml]
tests:
  - name: WeftClusterDown
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="bad"}', values: '1x10 0x9'}
      - {series: 'up{job="weft-2", instance="good"}', values: '1x20'}
      - {series: 'up{job="weft-2", instance="bad"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftClusterDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftClusterDown", job="weft"}', value: 1}]
  - name: WeftNoTargets
    interval: 1m
    input_series:
      - {series: 'up{job="other", instance="good"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftNoTargets", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftNoTargets"}', value: 1}]
  - name: WeftUnreachable
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="bad"}', values: '0x20'}
      - {series: 'up{job="weft-2", instance="good"}', values: '1x19 0'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftUnreachable", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftUnreachable", job="weft"}', value: 1}]
  - name: WeftNoQuorum
    interval: 1m
    input_series:
      - {series: 'weft_cluster_quorum{job="weft", instance="bad"}', values: '0x20'}
      - {series: 'weft_cluster_quorum{job="weft-2", instance="good"}', values: '1x19 0'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftNoQuorum", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftNoQuorum", job="weft"}', value: 1}]
  - name: WeftDiskFailed
    interval: 1m
    input_series:
      - {series: 'weft_raft_stalled{job="weft", instance="bad"}', values: '1x20'}
      - {series: 'weft_raft_stalled{job="weft-2", instance="good"}', values: '0x19 1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftDiskFailed", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftDiskFailed", job="weft"}', value: 1}]
  - name: WeftNodeDown
    interval: 1m
    input_series:
      - {series: 'weft_cluster_member{job="weft", instance="bad", node="c", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft-2", instance="good", node="c", state="down"}', values: '_x19 1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftNodeDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftNodeDown", job="weft"}', value: 1}]
  - name: WeftPathUnplaceable
    interval: 1m
    input_series:
      - {series: 'weft_paths_unplaceable{job="weft", instance="bad"}', values: '1x20'}
      - {series: 'weft_paths_unplaceable{job="weft-2", instance="good"}', values: '0x10 1x9'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftPathUnplaceable", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftPathUnplaceable", job="weft"}', value: 1}]
  - name: WeftEdgeRefused
    interval: 1m
    input_series:
      - {series: 'weft_edge_refused_boxes{job="weft", instance="a", node="shop", reason="duplicate"}', values: '1x10'}
      - {series: 'weft_edge_refused_boxes{job="weft", instance="b", node="shop", reason="duplicate"}', values: '1x10'}
      - {series: 'weft_edge_refused_boxes{job="weft", instance="a", node="ship", reason="duplicate"}', values: '_x8 1x1'}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertname="WeftEdgeRefused", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="WeftEdgeRefused", node="shop"}', value: 1}]
  - name: WeftRestarting
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="weft", instance="bad"}', values: '1x5 2x4 3x4 4x4'}
      - {series: 'process_start_time_seconds{job="weft-2", instance="good"}', values: '1x10 2x4 3x4'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRestarting", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRestarting", job="weft"}', value: 1}]
  - name: WeftPanics
    interval: 1m
    input_series:
      - {series: 'weft_panics_total{job="weft", instance="bad"}', values: '0x15 1x4'}
      - {series: 'weft_panics_total{job="weft-2", instance="good"}', values: '0 1x19'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftPanics", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftPanics", job="weft"}', value: 1}]
  - name: WeftSourceFailing
    interval: 1m
    input_series:
      - {series: 'weft_source_failing{job="weft", instance="a", name="door"}', values: '1x18 stale'}
      - {series: 'weft_source_failing{job="weft", instance="b", name="door"}', values: '_x19 1 1'}
      - {series: 'weft_source_failing{job="weft-2", instance="good", name="door"}', values: '_x18 1 stale'}
    promql_expr_test:
      - expr: count by (alertname, job, name) (ALERTS{alertname="WeftSourceFailing", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftSourceFailing", job="weft", name="door"}', value: 1}]
  - name: WeftFrequentElections
    interval: 1m
    input_series:
      - {series: 'weft_raft_term{job="weft", instance="bad"}', values: '1+1x20'}
      - {series: 'weft_raft_term{job="weft-2", instance="good"}', values: '1x10 2 3 4x7'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftFrequentElections", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftFrequentElections", job="weft"}', value: 1}]
  - name: WeftSlowCommits
    interval: 1m
    input_series:
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft", instance="bad", le="0.5"}', values: '0x20'}
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft-2", instance="good", le="0.5"}', values: '0+60x20'}
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft", instance="bad", le="2.5"}', values: '0+60x20'}
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft-2", instance="good", le="2.5"}', values: '0+60x20'}
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft", instance="bad", le="+Inf"}', values: '0+60x20'}
      - {series: 'weft_raft_commit_duration_seconds_bucket{job="weft-2", instance="good", le="+Inf"}', values: '0+60x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftSlowCommits", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftSlowCommits", job="weft"}', value: 1}]
  - name: WeftFalseAlarms
    interval: 1m
    input_series:
      - {series: 'weft_false_alarms_total{job="weft", instance="bad", stage="declared_down"}', values: '0+1x20'}
      - {series: 'weft_false_alarms_total{job="weft-2", instance="good", stage="declared_down"}', values: '0x10 1x9'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftFalseAlarms", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftFalseAlarms", job="weft"}', value: 1}]
  - name: WeftLinkDown
    interval: 1m
    input_series:
      - {series: 'weft_mesh_connected{job="weft", instance="bad", peer="c"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft-2", instance="good", peer="c"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="bad", state="down"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft-2", instance="good", state="down"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftLinkDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftLinkDown", job="weft"}', value: 1}]
  - name: WeftLinkLoss
    interval: 1m
    input_series:
      - {series: 'weft_mesh_lost_packets_total{job="weft", instance="bad", peer="c"}', values: '0+6x20'}
      - {series: 'weft_mesh_lost_packets_total{job="weft-2", instance="good", peer="c"}', values: '0+4x20'}
      - {series: 'weft_mesh_sent_packets_total{job="weft", instance="bad", peer="c"}', values: '0+100x20'}
      - {series: 'weft_mesh_sent_packets_total{job="weft-2", instance="good", peer="c"}', values: '0+100x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftLinkLoss", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftLinkLoss", job="weft"}', value: 1}]
  - name: WeftRelayCongested
    interval: 1m
    input_series:
      - {series: 'weft_frames_skipped_total{job="weft", instance="bad", reason="slow_relay"}', values: '0+9x20'}
      - {series: 'weft_frames_skipped_total{job="weft-2", instance="good", reason="slow_relay"}', values: '0x17 9x2'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRelayCongested", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRelayCongested", job="weft"}', value: 1}]
  - name: WeftFramesLate
    interval: 1m
    input_series:
      - {series: 'weft_frame_latency_seconds_bucket{job="weft", instance="bad", le="0.1"}', values: '0x20'}
      - {series: 'weft_frame_latency_seconds_bucket{job="weft-2", instance="good", le="0.1"}', values: '0+60x20'}
      - {series: 'weft_frame_latency_seconds_bucket{job="weft", instance="bad", le="0.25"}', values: '0+60x20'}
      - {series: 'weft_frame_latency_seconds_bucket{job="weft-2", instance="good", le="0.25"}', values: '0+60x20'}
      - {series: 'weft_frame_latency_seconds_bucket{job="weft", instance="bad", le="+Inf"}', values: '0+60x20'}
      - {series: 'weft_frame_latency_seconds_bucket{job="weft-2", instance="good", le="+Inf"}', values: '0+60x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftFramesLate", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftFramesLate", job="weft"}', value: 1}]
  - name: WeftMediaMemoryFull
    interval: 1m
    input_series:
      - {series: 'weft_media_memory_bytes{job="weft", instance="bad"}', values: '91x20'}
      - {series: 'weft_media_memory_bytes{job="weft-2", instance="good"}', values: '89x20'}
      - {series: 'weft_media_memory_limit_bytes{job="weft", instance="bad"}', values: '100x20'}
      - {series: 'weft_media_memory_limit_bytes{job="weft-2", instance="good"}', values: '100x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftMediaMemoryFull", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftMediaMemoryFull", job="weft"}', value: 1}]
  - name: WeftDescriptorsLow
    interval: 1m
    input_series:
      - {series: 'process_open_fds{job="weft", instance="bad"}', values: '81x20'}
      - {series: 'process_open_fds{job="weft-2", instance="good"}', values: '79x20'}
      - {series: 'process_max_fds{job="weft", instance="bad"}', values: '100x20'}
      - {series: 'process_max_fds{job="weft-2", instance="good"}', values: '100x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftDescriptorsLow", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftDescriptorsLow", job="weft"}', value: 1}]
  - name: WeftAuthUnavailable
    interval: 1m
    input_series:
      - {series: 'weft_auth_checks_total{job="weft", instance="bad", result="unavailable"}', values: '0+1x20'}
      - {series: 'weft_auth_checks_total{job="weft-2", instance="good", result="unavailable"}', values: '0x19 1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftAuthUnavailable", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftAuthUnavailable", job="weft"}', value: 1}]
  - name: WeftCommandsFail
    interval: 1m
    input_series:
      - {series: 'weft_hook_commands_total{job="weft", instance="bad", event="failed"}', values: '0+1x20'}
      - {series: 'weft_hook_commands_total{job="weft-2", instance="good", event="failed"}', values: '0x17 1x2'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftCommandsFail", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftCommandsFail", job="weft"}', value: 1}]
  - name: WeftWebhooksFail
    interval: 1m
    input_series:
      - {series: 'weft_webhooks_total{job="weft", instance="bad", result="dropped"}', values: '0+1x20'}
      - {series: 'weft_webhooks_total{job="weft-2", instance="good", result="dropped"}', values: '0x17 1x2'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftWebhooksFail", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftWebhooksFail", job="weft"}', value: 1}]
  - name: WeftRecordingFails
    interval: 1m
    input_series:
      - {series: 'weft_record_errors_total{job="weft", instance="bad"}', values: '0+30x20'}
      - {series: 'weft_record_problems{job="weft", instance="hanging", kind="stopped"}', values: '1x20'}
      - {series: 'weft_record_errors_total{job="weft-2", instance="good"}', values: '0x17 1x2'}
      - {series: 'weft_record_errors_total{job="weft-3", instance="full"}', values: '0+30x20'}
      - {series: 'weft_record_stopped_paths{job="weft-3", instance="full"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRecordingFails", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRecordingFails", job="weft"}', value: 2}]
  - name: WeftRecordingStopped
    interval: 1m
    input_series:
      - {series: 'weft_record_stopped_paths{job="weft", instance="bad"}', values: '0x15 2x4'}
      - {series: 'weft_record_stopped_paths{job="weft-2", instance="good"}', values: '0x19 1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRecordingStopped", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRecordingStopped", job="weft"}', value: 1}]
  - name: WeftRecordingCopyMissing
    interval: 1m
    input_series:
      - {series: 'weft_record_copies_missing{job="weft", instance="bad"}', values: '0x10 1x9'}
      - {series: 'weft_record_copies_missing{job="weft-2", instance="good"}', values: '0x18 1x1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRecordingCopyMissing", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRecordingCopyMissing", job="weft"}', value: 1}]
  - name: WeftUploadsFail
    interval: 1m
    input_series:
      - {series: 'weft_record_upload_errors_total{job="weft", instance="bad"}', values: '0+4x20'}
      - {series: 'weft_record_problems{job="weft", instance="idle", kind="storageDown"}', values: '1x20'}
      - {series: 'weft_record_upload_errors_total{job="weft-2", instance="good"}', values: '0x17 3x2'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftUploadsFail", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftUploadsFail", job="weft"}', value: 2}]
  - name: WeftFootageHeld
    interval: 1m
    input_series:
      - {series: 'weft_record_held_bytes{job="weft", instance="bad"}', values: '5000x20'}
      - {series: 'weft_record_held_bytes{job="weft-2", instance="good"}', values: '0x10 5000x9'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftFootageHeld", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftFootageHeld", job="weft"}', value: 1}]
  - name: WeftRecordingProblem
    interval: 1m
    input_series:
      - {series: 'weft_record_problems{job="weft", instance="bad", kind="undeletable"}', values: '1x20'}
      - {series: 'weft_record_problems{job="weft-2", instance="good", kind="versioned"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftRecordingProblem", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftRecordingProblem", job="weft"}', value: 1}]
  - name: WeftDataDiskFull
    interval: 1m
    input_series:
      - {series: 'weft_data_free_bytes{job="weft", instance="bad"}', values: '4096x20'}
      - {series: 'weft_data_free_bytes{job="weft-2", instance="good"}', values: '16000000x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftDataDiskFull", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftDataDiskFull", job="weft"}', value: 1}]
  - name: WeftTranscoderSlow
    interval: 1m
    input_series:
      - {series: 'weft_transcoder_speed{job="weft", instance="bad"}', values: '0.6x20'}
      - {series: 'weft_transcoder_speed{job="weft-2", instance="good"}', values: '1x18 0 1'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftTranscoderSlow", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftTranscoderSlow", job="weft"}', value: 1}]

  # All the alerts that fire in a cluster of the nodes a, b and c.
  - name: one node dead
    interval: 1m
    input_series:
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="c", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="b:9998", node="c", state="down"}', values: '1x20'}
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x20'}
      - {series: 'weft_node_info{job="weft", instance="a:9998", node="a"}', values: '1x20'}
      - {series: 'weft_cluster_quorum{job="weft", instance="a:9998"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="suspect"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="a:9998", peer="c"}', values: '0x20'}
      - {series: 'up{job="weft", instance="b:9998"}', values: '1x20'}
      - {series: 'weft_node_info{job="weft", instance="b:9998", node="b"}', values: '1x20'}
      - {series: 'weft_cluster_quorum{job="weft", instance="b:9998"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="b:9998", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="b:9998", state="suspect"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="b:9998", peer="c"}', values: '0x20'}
      - {series: 'up{job="weft", instance="c:9998"}', values: '1x5 0x14'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftNodeDown", severity="warning"}', value: 1}
          - {labels: '{alertname="WeftUnreachable", severity="warning"}', value: 1}
  - name: two shops off, and faults in a third
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="down"}', values: '2x20'}
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="shop-1", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="shop-2", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="shop-3", state="up"}', values: '1x20'}
      - {series: 'weft_source_failing{job="weft", instance="a:9998", name="door", node="shop-3"}', values: '1x20'}
      - {series: 'weft_record_stopped_paths{job="weft", instance="a:9998"}', values: '0x20'}
      - {series: 'weft_record_stopped_paths{job="weft", instance="a:9998", node="shop-3"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftNodeDown", node="shop-1"}', value: 1}
          - {labels: '{alertname="WeftNodeDown", node="shop-2"}', value: 1}
          - {labels: '{alertname="WeftRecordingStopped", node="shop-3"}', value: 1}
          - {labels: '{alertname="WeftSourceFailing", node="shop-3"}', value: 1}
  - name: two nodes dead
    interval: 1m
    input_series:
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="b", state="suspect"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="c", state="suspect"}', values: '1x20'}
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x20'}
      - {series: 'weft_node_info{job="weft", instance="a:9998", node="a"}', values: '1x20'}
      - {series: 'weft_cluster_quorum{job="weft", instance="a:9998"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="down"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="suspect"}', values: '2x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="a:9998", peer="b"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="a:9998", peer="c"}', values: '0x20'}
      - {series: 'up{job="weft", instance="b:9998"}', values: '1x5 0x14'}
      - {series: 'up{job="weft", instance="c:9998"}', values: '1x5 0x14'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftNoQuorum", severity="critical"}', value: 1}
          - {labels: '{alertname="WeftNodeDown", severity="warning"}', value: 2}
          - {labels: '{alertname="WeftUnreachable", severity="warning"}', value: 2}
  - name: all nodes dead
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x5 0x14'}
      - {series: 'up{job="weft", instance="b:9998"}', values: '1x5 0x14'}
      - {series: 'up{job="weft", instance="c:9998"}', values: '1x5 0x14'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftClusterDown", severity="critical"}', value: 1}
          - {labels: '{alertname="WeftUnreachable", severity="warning"}', value: 3}
  - name: all pods deleted
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x5 stale'}
      - {series: 'up{job="weft", instance="b:9998"}', values: '1x5 stale'}
      - {series: 'up{job="weft", instance="c:9998"}', values: '1x5 stale'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftClusterDown", severity="critical"}', value: 1}
          - {labels: '{alertname="WeftNoTargets", severity="warning"}', value: 1}
  - name: one node dead and the others parted
    interval: 1m
    input_series:
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="b", state="suspect"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="a:9998", node="c", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="b:9998", node="a", state="suspect"}', values: '1x20'}
      - {series: 'weft_cluster_member{job="weft", instance="b:9998", node="c", state="down"}', values: '1x20'}
      - {series: 'up{job="weft", instance="a:9998"}', values: '1x20'}
      - {series: 'weft_node_info{job="weft", instance="a:9998", node="a"}', values: '1x20'}
      - {series: 'weft_cluster_quorum{job="weft", instance="a:9998"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="a:9998", state="suspect"}', values: '1x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="a:9998", peer="b"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="a:9998", peer="c"}', values: '0x20'}
      - {series: 'up{job="weft", instance="b:9998"}', values: '1x20'}
      - {series: 'weft_node_info{job="weft", instance="b:9998", node="b"}', values: '1x20'}
      - {series: 'weft_cluster_quorum{job="weft", instance="b:9998"}', values: '0x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="b:9998", state="down"}', values: '1x20'}
      - {series: 'weft_cluster_nodes{job="weft", instance="b:9998", state="suspect"}', values: '1x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="b:9998", peer="a"}', values: '0x20'}
      - {series: 'weft_mesh_connected{job="weft", instance="b:9998", peer="c"}', values: '0x20'}
      - {series: 'up{job="weft", instance="c:9998"}', values: '1x5 0x14'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeftLinkDown", severity="warning"}', value: 2}
          - {labels: '{alertname="WeftNoQuorum", severity="critical"}', value: 2}
          - {labels: '{alertname="WeftNodeDown", severity="warning"}', value: 3}
          - {labels: '{alertname="WeftUnreachable", severity="warning"}', value: 1}
  - name: WeftProblem
    interval: 1m
    input_series:
      - {series: 'weft_problems{job="weft", instance="bad", code="diskSlow", severity="warning"}', values: '1x20'}
      - {series: 'weft_problems{job="weft-2", instance="good", code="diskSlow", severity="warning"}', values: '0x17 1x2'}
      - {series: 'weft_problems{job="weft-2", instance="good", code="nodeDown", severity="error"}', values: '1x20'}
      - {series: 'weft_problems{job="weft-2", instance="good", code="nodeDraining", severity="note"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname="WeftProblem", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeftProblem", job="weft"}', value: 1}]
