# Adds Prometheus, Grafana, an OpenTelemetry collector and Jaeger to the cluster. See docs/cluster/compose.md.
#
# Their ports stay on loopback regardless of WEFT_BIND, because they have no authentication.

x-monitored: &monitored
  WEFT_METRICS: "yes"
  WEFT_METRICSPERSESSION: "no"
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector:4318

x-tool: &tool
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  # Jaeger tells nodes apart by their service name.
  a: {environment: {<<: *monitored, OTEL_SERVICE_NAME: weft-a}}
  b: {environment: {<<: *monitored, OTEL_SERVICE_NAME: weft-b}}
  c: {environment: {<<: *monitored, OTEL_SERVICE_NAME: weft-c}}
  d: {environment: {<<: *monitored, OTEL_SERVICE_NAME: weft-d}}
  pool: {environment: {<<: *monitored, OTEL_SERVICE_NAME: weft-pool}}

  prometheus-user:
    extends: {file: add-user.yml, service: add-user}
    command: [compose-prometheus, '{"action": "metrics"}']
    depends_on: [a, b, c]
    volumes: ["prometheus-login:/login"]

  prometheus:
    <<: *tool
    extends: {file: compose.images.yml, service: prometheus}
    ports: ["127.0.0.1:9090:9090"]
    depends_on:
      prometheus-user: {condition: service_completed_successfully}
    volumes:
      - ./monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
      - prometheus-login:/run/login:ro

  grafana:
    <<: *tool
    extends: {file: compose.images.yml, service: grafana}
    ports: ["127.0.0.1:3000:3000"]
    environment:
      # Anonymous read-only access, with logins disabled.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/weft.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    volumes:
      - ./monitoring/datasources.yml:/etc/grafana/provisioning/datasources/weft.yml:ro
      - ./monitoring/dashboards.yml:/etc/grafana/provisioning/dashboards/weft.yml:ro
      - ../grafana:/etc/grafana/dashboards:ro

  collector:
    <<: *tool
    extends: {file: compose.images.yml, service: collector}
    command: [--config=/etc/otelcol/config.yaml]
    volumes: ["./monitoring/collector.yml:/etc/otelcol/config.yaml:ro"]

  # Keeps traces in memory.
  jaeger:
    <<: *tool
    extends: {file: compose.images.yml, service: jaeger}
    ports: ["127.0.0.1:16686:16686"]

volumes:
  prometheus:
  prometheus-login:
