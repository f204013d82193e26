{{- /* `helm upgrade --reuse-values` from an older chart leaves `checkConfig` unset. */}}
{{- if ne (toString .Values.checkConfig) "false" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "weft.name" . }}-check
  {{- include "weft.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    # A failed Job stays, because its log names the mistake.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    # Without the nodes' labels, so that no Service or budget selects it.
    metadata:
      annotations:
        weft.yml: | {{- include "weft.config" . | nindent 10 }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "weft.podSecurity" . | nindent 8 }}
      containers:
        - name: weft
          image: {{ include "weft.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [config, check]
          env: {{- include "weft.env" . | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "weft.containerSecurity" . | nindent 12 }}
          resources: {{- include "weft.jobResources" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/weft}
            {{- include "weft.volumeMounts" . | nindent 12 }}
      volumes:
        - {name: data, emptyDir: {}}
        {{- include "weft.volumes" . | nindent 8 }}
      {{- include "weft.scheduling" . | trim | nindent 6 }}
{{- end }}
