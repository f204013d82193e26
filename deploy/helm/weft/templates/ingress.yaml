{{- if (.Values.ingress).enabled }}
{{- $ingress := .Values.ingress }}
{{- if eq ($ingress.hlsHost | default "") ($ingress.webrtcHost | default "") }}
{{- fail "set ingress.hlsHost, ingress.webrtcHost, or both to different names" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
  {{- with $ingress.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - secretName: {{ quote . }}
      hosts: {{ list $ingress.hlsHost $ingress.webrtcHost | compact | toJson }}
  {{- end }}
  rules:
    {{- range $port, $host := dict "hls" $ingress.hlsHost "webrtc" $ingress.webrtcHost }}
    {{- if $host }}
    {{- $toPool := and (eq $port "hls") ($.Values.pool).enabled ($.Values.pool).ingress }}
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ include "weft.name" $ }}{{ if $toPool }}-pool{{ end }}, port: {name: {{ $port }}}}
    {{- end }}
    {{- end }}
{{- end }}
