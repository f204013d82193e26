# Logs a line for each span. To keep and search traces, add an exporter for Jaeger, Tempo or another backend.
receivers:
  otlp:
    protocols:
      http: {endpoint: "0.0.0.0:4318"}

exporters:
  debug: {verbosity: normal}

service:
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [debug]
