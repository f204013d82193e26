{{/* The pool's pod template. It joins with a token, and does not get the cluster's secret. */}}
{{- define "weft.poolPod" -}}
{{- /* The shared templates get the pool's values. Host ports would keep a core pod from returning to its machine. */}}
{{- $values := set (deepCopy .Values) "hostPorts" false }}
{{- range $key := list "resources" "nodeSelector" "tolerations" }}
  {{- $_ := set $values $key (get $.Values.pool $key | default (get $values $key)) }}
{{- end }}
{{- $pool := dict "Values" $values }}

{{- $config := include "weft.config" . | fromYaml }}
{{- $_ := set $config.cluster "peers" (concat ($config.cluster.peers | default list) $config.cluster.bootstrap.peers) }}
{{- $_ := unset $config.cluster "bootstrap" -}}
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
        - {name: WEFT_JOIN, valueFrom: {secretKeyRef: {name: {{ quote .Values.pool.existingSecret }}, key: token}}}
        {{- include "weft.optionalEnv" . | trim | nindent 8 }}
      ports: {{- include "weft.containerPorts" $pool | trim | nindent 8 }}
      {{- include "weft.probes" . | nindent 6 }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- include "weft.containerSecurity" . | nindent 8 }}
      resources: {{- toYaml $values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/weft}
        {{- range include "weft.volumeMounts" . | fromYamlArray }}
        {{- if ne .name "secret" }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
  volumes:
    # In memory, because the cluster autoscaler does not remove a machine whose pods have local storage.
    - {name: data, emptyDir: {medium: Memory}}
    {{- range include "weft.volumes" . | fromYamlArray }}
    {{- if ne .name "secret" }}
    - {{ toJson . }}
    {{- end }}
    {{- end }}
  {{- include "weft.scheduling" $pool | trim | nindent 2 }}
{{- end }}
