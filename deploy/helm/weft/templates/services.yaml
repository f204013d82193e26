apiVersion: v1
kind: Service
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "weft.selector" . | nindent 4 }}
  {{- include "weft.clientService" . | nindent 2 }}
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
