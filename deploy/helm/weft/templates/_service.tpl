{{/* The spec of a Service for clients, without its selector. */}}
{{- define "weft.clientService" -}}
type: {{ .Values.service.type }}
{{- if ne .Values.service.type "ClusterIP" }}
# Keeps the clients' addresses, on which permissions and limits depend.
externalTrafficPolicy: Local
{{- end }}
{{- if eq .Values.service.type "LoadBalancer" }}
{{- with .Values.service.loadBalancerSourceRanges }}
loadBalancerSourceRanges: {{ toJson . }}
{{- end }}
{{- end }}
sessionAffinity: {{ .Values.service.sessionAffinity | default "None" }}
publishNotReadyAddresses: {{ .Values.service.publishNotReadyAddresses }}
ports:
  {{- range $port, $number := include "weft.clientPorts" . | fromYaml }}
  - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
  {{- end }}
  {{- if or (ne .Values.service.type "LoadBalancer") .Values.service.mixedProtocols }}
  - {name: srt, protocol: UDP, port: 8890, targetPort: srt}
  {{- end }}
{{- end }}
