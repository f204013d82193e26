# The public images, which the other files extend. Dependabot reads only files with `compose` in their names.

services:
  busybox:
    image: busybox:1.37
  haproxy:
    image: haproxy:3.2-alpine
  prometheus:
    image: prom/prometheus:v3.5.0
  grafana:
    image: grafana/grafana:12.1.0
  collector:
    image: otel/opentelemetry-collector:0.135.0
  jaeger:
    image: jaegertracing/jaeger:2.10.0
