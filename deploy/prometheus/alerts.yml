# Alerts for Weft. One job is one cluster. The series of an edge come from a core node, with the label `node`.
groups:
  - name: weft
    rules:
      # Deleted pods leave the targets instead of failing, so this remembers the jobs of the last day.
      - alert: WeftClusterDown
        expr: count by (job) (last_over_time(up{job=~"weft.*"}[1d])) unless on (job) up{job=~"weft.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped"
          description: "All nodes are down, or Prometheus is cut off from them. If the cluster was removed, silence this for a day."

      - alert: WeftNoTargets
        expr: absent(up{job=~"weft.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no Weft nodes to scrape"
          description: "No other alert can fire. The job's name must start with `weft`."

      - alert: WeftUnreachable
        expr: up{job=~"weft.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "Check that the node runs, and that the user has the permission `metrics`."

      - alert: WeftNoQuorum
        expr: weft_cluster_quorum == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum"
          description: "Streams continue, but new publishers are refused. Bring back a majority of the voters."

      - alert: WeftDiskFailed
        expr: weft_raft_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its data folder"
          description: "Free some space. The node then recovers by itself."

      - alert: WeftNodeDown
        expr: max by (job, node) (weft_cluster_member{state=~"down|suspect"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of {{ $labels.job }} is down"
          description: "Start it, or remove it from the cluster. `weft cluster status` shows all nodes."

      - alert: WeftRestarting
        expr: changes(process_start_time_seconds{job=~"weft.*"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: "Look at the end of its previous log, and at its memory limit."

      - alert: WeftPanics
        expr: increase(weft_panics_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A bug ended a session or a path on {{ or $labels.node $labels.instance }}"
          description: "The node continues. Its log has the details; please report them."

      # The window bridges the moments in which other nodes try the source.
      - alert: WeftSourceFailing
        expr: max by (job, name, node) (max_over_time(weft_source_failing[1m])) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The source of {{ $labels.name }} cannot be pulled{{ with $labels.node }} by {{ . }}{{ end }}"
          description: "`weft paths --state failing` gives the reason."

      - alert: WeftPathUnplaceable
        expr: max by (job) (weft_paths_unplaceable) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Paths of {{ $labels.job }} name nodes that it does not have"
          description: "`weft doctor` names the paths. Correct their `sourceNodes` or `sourceZone`, or join the node."

      - alert: WeftEdgeRefused
        expr: max by (job, node, reason) (weft_edge_refused_boxes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A box called {{ $labels.node }} is not let into {{ $labels.job }}: {{ $labels.reason }}"
          description: "`weft cluster status` shows its address, and what to do. It may be a copied or stolen card."

      - alert: WeftFrequentElections
        expr: max by (job) (changes(weft_raft_term[15m])) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} keeps changing"
          description: "Look for overloaded voters and lossy links."

      - alert: WeftSlowCommits
        expr: histogram_quantile(0.99, rate(weft_raft_commit_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Commits from {{ $labels.instance }} take over a second"
          description: "Publishers wait that long. Check the voters' disks and links."

      - alert: WeftFalseAlarms
        expr: increase(weft_false_alarms_total{stage="declared_down"}[1h]) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is often declared down while it runs"
          description: "If weft_cluster_pauses_total grows too, it lacks processor time. Otherwise check its network."

      # The peer is known to run if it can be scraped, or if the cluster misses no node.
      - alert: WeftLinkDown
        expr: >-
          (weft_mesh_connected == 0 and on (job, peer) label_replace(weft_node_info, "peer", "$1", "node", "(.*)"))
          or (weft_mesh_connected == 0 unless on (job, instance) weft_cluster_nodes{state=~"down|suspect"} > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: "Both nodes are up. Check the firewall between them."

      - alert: WeftLinkLoss
        expr: rate(weft_mesh_lost_packets_total[5m]) / rate(weft_mesh_sent_packets_total[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses over 5 % of its packets to {{ $labels.peer }}"
          description: "Check the network and the UDP buffers."

      - alert: WeftRelayCongested
        expr: rate(weft_frames_skipped_total{reason="slow_relay"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops media on its way to other nodes"
          description: "weft_relay_wait_seconds shows which link is too narrow."

      - alert: WeftFramesLate
        expr: histogram_quantile(0.5, rate(weft_frame_latency_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Most frames wait over 100 ms in {{ $labels.instance }}"
          description: "The node or its uplink is saturated. Move readers to other nodes."

      - alert: WeftMediaMemoryFull
        expr: weft_media_memory_bytes / weft_media_memory_limit_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit for media"
          description: "Raise `logBudget`, or move paths to other nodes."

      - alert: WeftDescriptorsLow
        expr: process_open_fds{job=~"weft.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors"
          description: "Raise the hard limit (LimitNOFILE in systemd)."

      - alert: WeftAuthUnavailable
        expr: rate(weft_auth_checks_total{result=~"unavailable|busy"}[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot check credentials"
          description: "Clients are refused. Check the authentication server."

      - alert: WeftCommandsFail
        expr: rate(weft_hook_commands_total{event=~"failed|dropped"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Hooks fail on {{ $labels.instance }}"
          description: "The node's log names the hook and the cause."

      - alert: WeftWebhooksFail
        expr: rate(weft_webhooks_total{result=~"failed|dropped"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses webhook events"
          description: "/v3/webhooks/list names the endpoint and the cause."

      - alert: WeftRecordingFails
        expr: >-
          (rate(weft_record_errors_total[2m]) > 0 or sum without (kind) (weft_record_problems{kind="stopped"}) > 0)
          unless weft_record_stopped_paths > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} cannot write or delete recordings"
          description: "The node's log names the file and the cause. Recording resumes by itself."

      - alert: WeftRecordingStopped
        expr: weft_record_stopped_paths > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} has stopped recording for lack of disk space"
          description: "Free some space, lower `recordDeleteAfter`, or set `recordWhenFull: deleteOldest`. Recording resumes by itself."

      - alert: WeftRecordingCopyMissing
        expr: weft_record_copies_missing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} finds no node for the copy of a recording"
          description: "Another core node must be up, not draining, and able to write its recordings."

      - alert: WeftUploadsFail
        expr: increase(weft_record_upload_errors_total[2m]) > 0 or sum without (kind) (weft_record_problems{kind="storageDown"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} cannot upload recordings"
          description: "The node's log names the cause. The files stay on its disk, and are uploaded when the storage is back."

      - alert: WeftFootageHeld
        expr: weft_record_held_bytes > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} keeps footage that is older than its present retention"
          description: "A shorter retention has taken over, or the clock has jumped. Correct that, or run `weft recordings release`."

      - alert: WeftRecordingProblem
        expr: weft_record_problems{kind=~"foreignStorage|unreadable|undeletable|clock|bookkeeping"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} has a problem with recordings: {{ $labels.kind }}"
          description: "`weft recordings status` names the place and the remedy."

      - alert: WeftDataDiskFull
        expr: weft_data_free_bytes < 8000000
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of the data folder of {{ or $labels.node $labels.instance }} is full"
          description: "Raft continues on a small reserve. Free some space before that is used up."

      - alert: WeftTranscoderSlow
        expr: avg_over_time(weft_transcoder_speed[3m]) < 0.9 and weft_transcoder_speed
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.instance }} cannot keep up with transcoding {{ $labels.name }} to {{ $labels.rendition }}"
          description: "The path's page in the console gives the reason. If ffmpeg is too slow, lower `transcodeSlots` or the outputs, or add a node."

      # The codes in the list have an alert of their own above.
      - alert: WeftProblem
        expr: >-
          max by (job, code, node) (weft_problems{severity!="note", code!~"nodeDown|edgeDown|noQuorum|edgeRefused|linkDown|pathUnplaceable|notRecorded|sourceFailing|copyMissing|storageDown|storageForeign|uploadFailing|folderUnreadable|footageUndeletable|footageHeld|bookkeepingFailing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.node $labels.job }} has the problem {{ $labels.code }}"
          description: "`weft problems` gives the cause and the remedy."
