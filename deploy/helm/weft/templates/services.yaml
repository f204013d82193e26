apiVersion: v1
kind: Service
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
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
  selector: {{- include "weft.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "weft.clientPorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
    {{- if or (ne .Values.service.type "LoadBalancer") .Values.service.mixedProtocols }}
    - {name: srt, protocol: UDP, port: 8890, targetPort: srt}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weft.name" . }}-nodes
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # The nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "weft.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 9997, targetPort: api}
    - {name: metrics, port: 9998, targetPort: metrics}
