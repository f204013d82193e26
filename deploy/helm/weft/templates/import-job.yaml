{{- if (.Values.importConfig).enabled }}
{{- $name := include "weft.name" . }}
{{- $image := required "set importConfig.image to an image of kubectl" .Values.importConfig.image }}
# The API admits only a node's own pod, so the Job runs the import there.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-import
  {{- include "weft.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-import
  {{- include "weft.metadata" . | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [pods], resourceNames: [{{ $name }}-0], verbs: [get]}
  - {apiGroups: [""], resources: [pods/exec], resourceNames: [{{ $name }}-0], verbs: [get, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-import
  {{- include "weft.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-import}
subjects: [{kind: ServiceAccount, name: {{ $name }}-import, namespace: {{ .Release.Namespace | quote }}}]
{{- /* During a canary, the first pod still has the old file. */}}
{{- if not .Values.partition }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-import
  {{- include "weft.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    # The Job stays until the next upgrade, because its log lists what changed.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 2
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-import
      securityContext: {{- include "weft.podSecurity" . | nindent 8 }}
      initContainers:
        - name: wait
          image: {{ quote $image }}
          args: [rollout, status, statefulset/{{ $name }}]
          securityContext: {{- include "weft.containerSecurity" . | nindent 12 }}
          resources: {{- include "weft.jobResources" . | nindent 12 }}
      containers:
        - name: import
          image: {{ quote $image }}
          {{- /* Values without logins must not replace the users that somebody has added through the API. */}}
          {{- $consent := ternary "--yes, " "" (include "weft.hasLogins" .Values.config | eq "true") }}
          args: [exec, {{ $name }}-0, --container=weft, "--", weft, config, import, {{ $consent }}/etc/weft/weft.yml]
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "weft.containerSecurity" . | nindent 12 }}
          resources: {{- include "weft.jobResources" . | nindent 12 }}
      {{- include "weft.scheduling" . | trim | nindent 6 }}
{{- end }}
{{- end }}
