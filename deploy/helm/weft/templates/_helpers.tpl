{{/* A StatefulSet's name has at most 52 characters, because it is stored in a label with a hash appended. */}}
{{- define "weft.name" -}}
{{ ternary .Release.Name (printf "%s-weft" .Release.Name) (contains "weft" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "weft.selector" -}}
app.kubernetes.io/name: weft
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Another name keeps pool pods out of the core nodes' Services, disruption budget and anti-affinity. */}}
{{- define "weft.poolSelector" -}}
app.kubernetes.io/name: weft-pool
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* A label selector for core and pool nodes. It includes a pool that is switched off, whose pods may still be draining. */}}
{{- define "weft.allNodes" -}}
matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [weft, weft-pool]}]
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

{{/* Client-side patches merge ports by number alone, so no other port may have this number. Releases that share 8189 keep it. */}}
{{- define "weft.webrtcTCPPort" -}}
{{- $port := trimPrefix ":" .Values.config.webrtcLocalTCPAddress | atoi }}
{{- $taken := list 1935 1936 8000 8001 8004 8005 8322 8554 8700 8701 8888 8889 8890 9996 9997 9998 }}
{{- if or (lt $port 1024) (gt $port 65535) (has $port $taken) }}
{{- fail "set config.webrtcLocalTCPAddress to a port from 1024 to 65535 that Weft does not use otherwise, such as :8190" }}
{{- end }}
{{- $port }}
{{- end }}

{{/* The client ports that the main Service cannot carry, because their traffic must reach one particular pod. */}}
{{- define "weft.podPorts" -}}
- {name: webrtc-media, protocol: UDP, port: 8189}
{{- if .Values.config.webrtcLocalTCPAddress }}
- {name: webrtc-tcp, protocol: TCP, port: {{ include "weft.webrtcTCPPort" . }}}
{{- end }}
{{- if has "udp" (.Values.config.rtspTransports | default (list "udp")) }}
{{- if ne (toString .Values.config.rtspEncryption) "strict" }}
- {name: rtp, protocol: UDP, port: 8000}
- {name: rtcp, protocol: UDP, port: 8001}
{{- end }}
{{- if has .Values.config.rtspEncryption (list "optional" "strict") }}
- {name: srtp, protocol: UDP, port: 8004}
- {name: srtcp, protocol: UDP, port: 8005}
{{- end }}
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

{{/* weft.yml. It does not depend on `replicas`, so scaling restarts no pod. */}}
{{- define "weft.config" -}}
{{- $peers := list }}
{{- range until 3 }}
{{- $peers = append $peers (printf "%s-%d.%s:8700" (include "weft.name" $) . (include "weft.domain" $)) }}
{{- end }}
{{- $bootstrap := dict "expect" 3 "peers" $peers "secretFile" "/run/secrets/weft/cluster.key" }}
{{- $own := dict "metrics" true "chaos" .Values.chaos "cluster" (dict "bootstrap" $bootstrap) }}
{{- if not (kindIs "slice" .Values.config.authInternalUsers) }}
{{- $_ := set $own "authInternalUsers" (include "weft.defaultUsers" .Values.config | fromYamlArray) }}
{{- end }}
{{- if (.Values.ingress).enabled }}
{{- $proxies := .Values.ingress.trustedProxies | default list }}
{{- if not $proxies }}
{{- fail "set ingress.trustedProxies to the addresses of the Ingress controller, or all clients share its permissions and limits" }}
{{- end }}
{{- range list "hlsTrustedProxies" "webrtcTrustedProxies" }}
{{- $_ := set $own . (concat (get $.Values.config . | default list) $proxies) }}
{{- end }}
{{- end }}
{{- mergeOverwrite (deepCopy .Values.config) $own | toYaml }}
{{- end }}

{{- define "weft.identityEnv" -}}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
- {name: WEFT_CLUSTER_NODE, value: $(POD_NAME)}
{{- end }}

{{/* A core node's environment. */}}
{{- define "weft.env" -}}
{{ include "weft.identityEnv" . }}
- {name: WEFT_CLUSTER_ADVERTISE, value: "$(POD_NAME).{{ include "weft.domain" . }}:8700"}
# After `weft cluster rekey`, a pod without data needs a token.
- {name: WEFT_JOIN, valueFrom: {secretKeyRef: {name: {{ include "weft.name" . }}-join, key: token, optional: true}}}
{{- with .Values.publicHost }}
- {name: WEFT_CLUSTER_PUBLICHOST, value: {{ quote . }}}
{{- end }}
{{- $hosts := list .Values.publicHost }}
{{- if (.Values.podServices).enabled }}
{{- $hosts = append $hosts .Values.podServices.host }}
{{- end }}
{{- with compact $hosts | uniq }}
- {name: WEFT_WEBRTCADDITIONALHOSTS, value: {{ join "," . | quote }}}
{{- end }}
{{- include "weft.optionalEnv" . }}
{{- end }}

{{/* The variables from `turn` and `env`. */}}
{{- define "weft.optionalEnv" -}}
{{- with (.Values.turn).url }}
{{- $entry := printf "WEFT_WEBRTCICESERVERS2_%d" (len ($.Values.config.webrtcICEServers2 | default list)) }}
- {name: {{ $entry }}_URL, value: {{ quote . }}}
- {name: {{ $entry }}_USERNAME, value: AUTH_SECRET}
- name: {{ $entry }}_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ required "set turn.existingSecret to a Secret with the key `secret`" $.Values.turn.existingSecret | quote }}, key: secret}
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "weft.image" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- with .Values.image.variant }}
{{- /* A digest selects the image by itself. */}}
{{- if not (or (hasSuffix . $tag) (contains "@" $tag)) }}
{{- $tag = printf "%s-%s" $tag . }}
{{- end }}
{{- end }}
{{- required "set image.repository to an image built from deploy/Dockerfile" .Values.image.repository }}:{{ $tag }}
{{- end }}

{{- define "weft.podSecurity" -}}
runAsNonRoot: true
runAsUser: 10554
runAsGroup: 10554
fsGroup: 10554
# Otherwise each start makes the node's keys readable by the group.
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* A node's volumes, except for its claims. The pod must have the annotation `weft.yml`. */}}
{{- define "weft.volumes" -}}
- name: config
  downwardAPI:
    items: [{path: weft.yml, fieldRef: {fieldPath: "metadata.annotations['weft.yml']"}}]
- name: secret
  secret: {secretName: {{ .Values.existingSecret | default (include "weft.name" .) | quote }}, defaultMode: 0440}
{{- with .Values.volumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "weft.volumeMounts" -}}
- {name: config, mountPath: /etc/weft, readOnly: true}
- {name: secret, mountPath: /run/secrets/weft, readOnly: true}
{{- with .Values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "weft.scheduling" -}}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "weft.jobResources" -}}
requests: {cpu: 50m, memory: 64Mi}
limits: {memory: 512Mi}
{{- end }}
