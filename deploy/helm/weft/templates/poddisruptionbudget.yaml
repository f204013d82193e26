apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "weft.selector" . | nindent 6 }}
