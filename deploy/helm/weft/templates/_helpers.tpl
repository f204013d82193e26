{{/* A StatefulSet's name has at most 52 characters, because it is stored in a label with a hash appended. */}}
{{- define "weft.name" -}}
{{ ternary .Release.Name (printf "%s-weft" .Release.Name) (contains "weft" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "weft.selector" -}}
app.kubernetes.io/name: weft
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The metadata that all resources share. */}}
{{- define "weft.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "weft.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* The pods' DNS domain. The resolver's search list appends the cluster domain. */}}
{{- define "weft.domain" -}}
{{ include "weft.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The TCP ports for publishers and readers, by name. */}}
{{- define "weft.clientPorts" -}}
rtsp: 8554
rtmp: 1935
hls: 8888
webrtc: 8889
{{- if has .Values.config.rtspEncryption (list "optional" "strict") }}
rtsps: 8322
{{- end }}
{{- if has .Values.config.rtmpEncryption (list "optional" "strict") }}
rtmps: 1936
{{- end }}
{{- if .Values.config.playback }}
playback: 9996
{{- end }}
{{- end }}

{{- define "weft.meshPorts" -}}
- {port: 8700, protocol: TCP}
- {port: 8700, protocol: UDP}
- {port: 8701, protocol: UDP}
{{- end }}

{{- define "weft.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The spec of a volume claim, from `size` and `storageClass`. */}}
{{- define "weft.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ required "set the volume's size, such as recordings.size=100Gi" .size | quote }}}
{{- end }}

{{/* Fails before anything is applied if the installed StatefulSet lacks the claim, because Kubernetes would reject adding it. */}}
{{- define "weft.requireRecordingsClaim" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "weft.name" .) }}
{{- if eq (len .spec.volumeClaimTemplates) 1 }}
{{- fail "Kubernetes cannot add a volume to an existing StatefulSet: follow \"Add the volume to an existing release\" in docs/kubernetes.md" }}
{{- end }}
{{- end }}
{{- end }}

{{/* weft.yml. It does not depend on `replicas`, so scaling restarts no pod. */}}
{{- define "weft.config" -}}
{{- $peers := list }}
{{- range until 3 }}
{{- $peers = append $peers (printf "%s-%d.%s:8700" (include "weft.name" $) . (include "weft.domain" $)) }}
{{- end }}
{{- $bootstrap := dict "expect" 3 "peers" $peers "secretFile" "/run/secrets/weft/cluster.key" }}
{{- $own := dict "metrics" true "chaos" .Values.chaos "cluster" (dict "bootstrap" $bootstrap) }}
{{- mergeOverwrite (deepCopy .Values.config) $own | toYaml }}
{{- end }}
