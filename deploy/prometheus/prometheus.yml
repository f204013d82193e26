# Scrapes each node of one Weft cluster; give another cluster a job of its own, named weft-SOMETHING. See docs/reference/metrics.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: weft
    basic_auth:
      username: prometheus
      password_file: weft.password
    static_configs:
      - targets: ['node1:9998', 'node2:9998', 'node3:9998']
