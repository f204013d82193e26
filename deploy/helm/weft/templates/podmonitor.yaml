{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector: {{- include "weft.allNodes" . | nindent 4 }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      # The labels that alerts, dashboard and canary expect.
      relabelings:
        - {targetLabel: job, replacement: weft/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
