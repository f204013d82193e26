# Logs a line for each span, and passes it on to Jaeger. Add an exporter for any other backend.
receivers:
  otlp:
    protocols:
      http: {endpoint: "0.0.0.0:4318"}

exporters:
  debug: {verbosity: normal}
  otlphttp: {endpoint: "http://jaeger:4318"}

service:
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [debug, otlphttp]
