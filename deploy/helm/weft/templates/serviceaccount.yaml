# The account has no role, because Weft does not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
automountServiceAccountToken: false
