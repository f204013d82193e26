{{- if not .Values.existingSecret }}
{{- $present := lookup "v1" "Secret" .Release.Namespace (include "weft.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "weft.name" . }}
  {{- include "weft.metadata" . | nindent 2 }}
  annotations:
    # The volumes outlive the release, and the certificates on them derive from this secret.
    helm.sh/resource-policy: keep
immutable: true
data:
  cluster.key: {{ dig "data" "cluster.key" (randAlphaNum 44 | b64enc) $present }}
{{- end }}
