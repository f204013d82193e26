{{- if (.Values.pool).enabled }}
{{- include "weft.requireValidPool" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "weft.name" . }}-pool
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  {{- if not .Values.pool.autoscaling.enabled }}
  replicas: {{ .Values.pool.replicas }}
  {{- end }}
  # The pool keeps its version while a canary is on trial. It can still be scaled.
  paused: {{ gt (int .Values.partition) 0 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "weft.poolSelector" . | nindent 6 }}
  template: {{- include "weft.poolPod" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weft.name" . }}-pool
  {{- include "weft.metadata" . | nindent 2 }}
  {{- with .Values.pool.serviceAnnotations | default .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "weft.poolSelector" . | nindent 4 }}
  {{- include "weft.clientService" . | nindent 2 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weft.name" . }}-pool
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 25%
  selector:
    matchLabels: {{- include "weft.poolSelector" . | nindent 6 }}
{{- end }}
