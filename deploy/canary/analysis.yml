# Health checks for a canary. `upgrade` runs these queries itself, or passes them to Argo Rollouts. See docs/cluster/canary.md.
# Each query returns 1 for a healthy canary. Any other result fails, including an empty one.
apiVersion: argoproj.io/v1alpha1
kind: AnalysisTemplate
metadata:
  name: weft-canary
spec:
  args:
    - name: prometheus
    - name: job
    - name: canary
    - {name: window, value: 60s}
    - {name: rounds, value: "5"}
  metrics:
    # Every scrape succeeded.
    - name: scraped
      <<: &schedule
        interval: "{{args.window}}"
        count: "{{args.rounds}}"
        successCondition: len(result) == 1 && result[0] == 1
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            min(min_over_time(up{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}]))
    # It has not crashed.
    - name: no-restart
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            max(changes(process_start_time_seconds{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}])) == bool 0
    # All nodes kept the quorum: a new release can also harm the old ones.
    - name: quorum
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            min(min_over_time(weft_cluster_quorum{job="{{args.job}}"}[{{args.window}}]))
    # It stayed connected to all other nodes.
    - name: links
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            min(min_over_time(weft_mesh_connected{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}]))
    # None of its proposals failed.
    - name: commits
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            sum(increase(weft_raft_failed_proposals_total{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}])) == bool 0
    # It skips at most twice as many frames as the worst other node, plus one a second.
    - name: skipped-frames
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            sum(rate(weft_frames_skipped_total{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}]))
            <= bool 1 + 2 * max(sum by (instance) (
              rate(weft_frames_skipped_total{job="{{args.job}}", instance!="{{args.canary}}"}[{{args.window}}])))
    # Frames wait at most 100 ms on average. A node without readers passes.
    - name: latency
      <<: *schedule
      provider:
        prometheus:
          address: "{{args.prometheus}}"
          query: |
            sum(rate(weft_frame_latency_seconds_sum{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}]))
            <= bool 0.1 * sum(rate(weft_frame_latency_seconds_count{job="{{args.job}}", instance="{{args.canary}}"}[{{args.window}}]))
