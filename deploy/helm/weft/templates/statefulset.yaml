{{- $name := include "weft.name" . }}
{{- include "weft.requireAccessRules" . }}
{{- /* `helm upgrade --reuse-values` from an older chart leaves `recordings` unset. */}}
{{- $recordings := .Values.recordings | default dict }}
{{- if $recordings.enabled }}
{{- include "weft.requireRecordingsClaim" . }}
{{- end }}
{{- if ne (toString .Values.checkConfig) "false" }}
{{- include "weft.requireMergeablePorts" . }}
{{- end }}
{{- if include "weft.checksReady" . }}
{{- include "weft.requireReadyPods" . }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "weft.metadata" . | nindent 2 }}
  annotations:
    checksum/pod: {{ include "weft.podChecksum" . | quote }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without a quorum, so none may wait for another. Upgrades still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {partition: {{ .Values.partition }}}
  selector:
    matchLabels: {{- include "weft.selector" . | nindent 6 }}
  template: {{- include "weft.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "weft.claim" .Values.persistence | nindent 8 }}
    {{- if $recordings.enabled }}
    - metadata: {name: recordings}
      spec: {{- include "weft.claim" $recordings | nindent 8 }}
    {{- end }}
