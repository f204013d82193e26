global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: weft
    basic_auth: {username: compose-prometheus, password_file: /run/login/password}
    static_configs:
      # Add d:9998 if you run the fourth node.
      - targets: ['a:9998', 'b:9998', 'c:9998']
    dns_sd_configs:
      - {names: [pool], type: A, port: 9998, refresh_interval: 10s}
    relabel_configs:
      - {source_labels: [__address__], regex: '(.*):9998', target_label: instance}
