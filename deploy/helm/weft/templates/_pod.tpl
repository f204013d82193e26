{{/* The StatefulSet's pod template. */}}
{{- define "weft.pod" -}}
{{- $recordings := .Values.recordings | default dict -}}
metadata:
  labels: {{- include "weft.selector" . | nindent 4 }}
  annotations:
    # Not a ConfigMap: all nodes would reload that at once, bypassing any canary. An annotation is part of the pod's revision.
    weft.yml: | {{- include "weft.config" . | nindent 6 }}
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ include "weft.name" . }}
  automountServiceAccountToken: false
  # Service links would add WEFT_… variables, which Weft reads as configuration keys.
  enableServiceLinks: false
  # The drain, then 5 s for closing sessions, and a margin.
  terminationGracePeriodSeconds: {{ add .Values.drainSeconds 15 }}
  {{- include "weft.nodeRuntime" . | nindent 2 }}
  {{- if and $recordings.enabled $recordings.moveImage }}
  # The new volume is mounted over the old folder, which would hide its files and keep their space in use.
  initContainers:
    - name: move-recordings
      image: {{ quote $recordings.moveImage }}
      command:
        - sh
        - -ec
        - |
          [ -d /mnt/data/recordings ] || exit 0
          cd /mnt/data/recordings
          for entry in * .[!.]* ..?*; do
            [ -e "$entry" ] || continue
            cp -a "./$entry" /mnt/recordings/
            sync -f /mnt/recordings
            rm -r "./$entry"
          done
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- include "weft.containerSecurity" . | nindent 8 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /mnt/data}
        - {name: recordings, mountPath: /mnt/recordings}
  {{- end }}
  containers:
    - name: weft
      image: {{ include "weft.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      env: {{- include "weft.env" . | nindent 8 }}
      ports: {{- include "weft.containerPorts" . | trim | nindent 8 }}
      {{- include "weft.probes" . | nindent 6 }}
      lifecycle:
        # The node's next start ends the drain.
        preStop:
          exec:
            command: [weft, cluster, drain, --wait, --deadline, {{ .Values.drainSeconds }}s]
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- include "weft.containerSecurity" . | nindent 8 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/weft}
        {{- if $recordings.enabled }}
        - {name: recordings, mountPath: /var/lib/weft/recordings}
        {{- end }}
        {{- include "weft.volumeMounts" . | nindent 8 }}
  volumes: {{- include "weft.volumes" . | nindent 4 }}
  affinity:
    podAntiAffinity:
      {{- if eq .Values.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "weft.selector" . | nindent 14 }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{- include "weft.selector" . | nindent 16 }}
      {{- end }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "weft.selector" . | nindent 10 }}
  {{- include "weft.scheduling" . | trim | nindent 2 }}
{{- end }}

{{/* The security context, and what a GPU needs. */}}
{{- define "weft.nodeRuntime" -}}
securityContext: {{- include "weft.podSecurity" . | nindent 2 }}
  {{- with .Values.supplementalGroups }}
  supplementalGroups: {{ toJson . }}
  {{- end }}
{{- with .Values.runtimeClassName }}
runtimeClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "weft.containerPorts" -}}
{{- range $port, $number := include "weft.clientPorts" . | fromYaml }}
- {name: {{ $port }}, containerPort: {{ $number }}{{ if $.Values.hostPorts }}, hostPort: {{ $number }}{{ end }}}
{{- end }}
{{- range include "weft.podPorts" . | fromYamlArray }}
- {name: {{ .name }}, protocol: {{ .protocol }}, containerPort: {{ .port }}{{ if $.Values.hostPorts }}, hostPort: {{ .port }}{{ end }}}
{{- end }}
- {name: srt, protocol: UDP, containerPort: 8890{{ if .Values.hostPorts }}, hostPort: 8890{{ end }}}
- {name: api, containerPort: 9997}
- {name: metrics, containerPort: 9998}
- {name: lifeline, containerPort: 8700}
- {name: control, protocol: UDP, containerPort: 8700}
- {name: relay, protocol: UDP, containerPort: 8701}
{{- end }}

{{- define "weft.probes" -}}
{{- $scheme := ternary "HTTPS" "HTTP" (default false .Values.config.apiEncryption) -}}
# Only readiness requires a quorum. Streams continue without one, and a restart would end them.
startupProbe:
  httpGet: {path: /health, port: api, scheme: {{ $scheme }}}
  periodSeconds: 2
  failureThreshold: 60
livenessProbe:
  httpGet: {path: /health, port: api, scheme: {{ $scheme }}}
  periodSeconds: 10
  timeoutSeconds: 5
readinessProbe:
  httpGet: {path: /ready, port: api, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 2
{{- end }}

{{/* Changes when an upgrade restarts the pods. The installed template cannot be compared, because Kubernetes adds defaults to it. */}}
{{- define "weft.podChecksum" -}}
{{ include "weft.pod" . | fromYaml | toJson | sha256sum }}
{{- end }}
