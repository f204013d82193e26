{{/* The pool's pod template. */}}
{{- define "weft.poolPod" -}}
{{- $token := .Values.pool.existingSecret }}

{{- /* The shared templates get the pool's values. Host ports would keep a core pod from returning to its machine. */}}
{{- $values := set (deepCopy .Values) "hostPorts" false }}
{{- range $key := list "resources" "nodeSelector" "tolerations" }}
  {{- $_ := set $values $key (get $.Values.pool $key | default (get $values $key)) }}
{{- end }}
{{- $pool := dict "Values" $values }}

{{- $config := include "weft.config" . | fromYaml }}
{{- if $token }}
  {{- $_ := set $config.cluster "peers" (concat ($config.cluster.peers | default list) $config.cluster.bootstrap.peers) }}
  {{- $_ := unset $config.cluster "bootstrap" }}
{{- end -}}
metadata:
  labels: {{- include "weft.poolSelector" . | nindent 4 }}
  annotations: {{- merge (dict "weft.yml" (toYaml $config)) (.Values.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  serviceAccountName: {{ include "weft.name" . }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  # A pool node drains on SIGTERM, so it needs no hook.
  terminationGracePeriodSeconds: {{ add .Values.drainSeconds 15 }}
  {{- include "weft.nodeRuntime" . | nindent 2 }}
  containers:
    - name: weft
      image: {{ include "weft.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [--mode, pool]
      env:
        {{- include "weft.identityEnv" . | nindent 8 }}
        - {name: WEFT_SERVICEDRAINTIMEOUT, value: {{ .Values.drainSeconds }}s}
        {{- with $token }}
        - {name: WEFT_JOIN, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: token}}}
        {{- end }}
        {{- include "weft.optionalEnv" . | trim | nindent 8 }}
      ports: {{- include "weft.containerPorts" $pool | trim | nindent 8 }}
      {{- include "weft.probes" . | nindent 6 }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- include "weft.containerSecurity" . | nindent 8 }}
      resources: {{- toYaml $values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/weft}
        {{- range include "weft.volumeMounts" . | fromYamlArray }}
        {{- if not (and $token (eq .name "secret")) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
  volumes:
    # In memory, because the cluster autoscaler does not remove a machine whose pods have local storage.
    - {name: data, emptyDir: {medium: Memory}}
    {{- range include "weft.volumes" . | fromYamlArray }}
    {{- if not (and $token (eq .name "secret")) }}
    - {{ toJson . }}
    {{- end }}
    {{- end }}
  {{- include "weft.scheduling" $pool | trim | nindent 2 }}
{{- end }}
