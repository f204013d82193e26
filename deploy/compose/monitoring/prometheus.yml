global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: weft
    static_configs:
      # Add d:9998 if you run the fourth node.
      - targets: ['a:9998', 'b:9998', 'c:9998']
    relabel_configs:
      - {source_labels: [__address__], regex: '(.*):9998', target_label: instance}
