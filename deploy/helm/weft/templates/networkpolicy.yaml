{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  podSelector: {{- include "weft.allNodes" . | nindent 4 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    - from:
        - podSelector: {{- include "weft.allNodes" . | nindent 12 }}
      ports: {{- include "weft.meshPorts" . | nindent 8 }}
    {{- with .Values.networkPolicy.clientsFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        {{- range include "weft.clientPorts" $ | fromYaml }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
        {{- range include "weft.podPorts" $ | fromYamlArray }}
        - {port: {{ .port }}, protocol: {{ .protocol }}}
        {{- end }}
        - {port: 8890, protocol: UDP}
    {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 9998, protocol: TCP}]
    {{- end }}
    {{- with .Values.networkPolicy.apiFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 9997, protocol: TCP}]
    {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress:
    - to:
        - podSelector: {{- include "weft.allNodes" $ | nindent 12 }}
      ports: {{- include "weft.meshPorts" $ | nindent 8 }}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
