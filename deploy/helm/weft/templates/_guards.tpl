{{/* `helm upgrade --reuse-values` from an older chart leaves `checkReady` unset. */}}
{{- define "weft.checksReady" -}}
{{ if ne (toString .Values.checkReady) "false" }}true{{ end }}
{{- end }}

{{/*
Fails before anything is applied if the upgrade would stop a pod while another one is not ready. With the policy `Parallel` the
controller does not wait for lower pods, and no disruption budget applies to it.

This is not a Job, whose message would be hidden in a log, and whose failure would leave a failed revision.
*/}}
{{- define "weft.requireReadyPods" -}}
{{- $name := include "weft.name" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $changes := ne (dig "metadata" "annotations" "checksum/pod" "" .) (include "weft.podChecksum" $) }}
  {{- $promotes := lt (int $.Values.partition) (dig "spec" "updateStrategy" "rollingUpdate" "partition" 0 . | int) }}
  {{- /* The number of pods that must be ready. */}}
  {{- $needed := 0 }}
  {{- if or $changes $promotes }}
    {{- $needed = int .spec.replicas }}
  {{- else if lt (int $.Values.replicas) (int .spec.replicas) }}
    {{- $needed = int $.Values.replicas }}
  {{- end }}

  {{- $unready := list }}
  {{- $anyRuns := false }}
  {{- range $ordinal := until (ternary (int .spec.replicas) 0 (gt $needed 0)) }}
    {{- $podName := printf "%s-%d" $name $ordinal }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
    {{- $ready := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if and (eq .type "Ready") (eq .status "True") }}
        {{- $anyRuns = true }}
        {{- $ready = not $pod.metadata.deletionTimestamp }}
      {{- end }}
    {{- end }}
    {{- range dig "status" "containerStatuses" list $pod }}
      {{- if and (eq .name "weft") .started }}
        {{- $anyRuns = true }}
      {{- end }}
    {{- end }}
    {{- if and (not $ready) (lt $ordinal $needed) }}
      {{- $unready = append $unready $podName }}
    {{- end }}
  {{- end }}

  {{- /* If no node runs, as after an installation with a wrong image, there is neither a quorum nor a stream to lose. */}}
  {{- if and $unready $anyRuns }}
    {{- fail (printf "not ready: %s. This upgrade stops other pods, which can cost the quorum. Nothing was changed. Wait until all pods are ready, or add --set checkReady=false if the upgrade is the repair: see \"Upgrades\" in docs/cluster/kubernetes.md" (join ", " $unready)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Fails before anything is applied if the installed StatefulSet lacks the claim, because Kubernetes would reject adding it. */}}
{{- define "weft.requireRecordingsClaim" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "weft.name" .) }}
{{- if eq (len .spec.volumeClaimTemplates) 1 }}
{{- fail "Kubernetes cannot add a volume to an existing StatefulSet: follow \"Add the volume to an existing release\" in docs/cluster/kubernetes.md" }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Fails if WebRTC over TCP starts or stops sharing 8189 with UDP in a release that Helm patches on the client. Such a patch drops
the new port, or removes both.
*/}}
{{- define "weft.requireMergeablePorts" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "weft.name" .) }}
  {{- $serverSide := false }}
  {{- range .metadata.managedFields }}
    {{- if and (hasPrefix "helm" .manager) (eq .operation "Apply") }}
      {{- $serverSide = true }}
    {{- end }}
  {{- end }}
  {{- $installed := get .spec.template.metadata.annotations "weft.yml" | fromYaml }}
  {{- $shared := eq (toString $installed.webrtcLocalTCPAddress) ":8189" }}
  {{- $shares := eq (toString $.Values.config.webrtcLocalTCPAddress) ":8189" }}
  {{- if and (not $serverSide) (ne $shared $shares) }}
    {{- $advice := ternary "Use :8190 instead" "Keep it" $shares }}
    {{- fail (printf "changing config.webrtcLocalTCPAddress to or from :8189 would lose a port, because UDP has the same number. %s, or see \"WebRTC media\" in docs/cluster/kubernetes.md" $advice) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Fails if the pool could not join or reach its size, or its Ingress would lead nowhere. */}}
{{- define "weft.requireValidPool" -}}
{{- $pool := .Values.pool }}
{{- if not (and (hasKey $pool "replicas") ($pool.autoscaling).targetPercent) }}
  {{- fail "the pool's default values are missing: upgrade with --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}
{{- if not $pool.existingSecret }}
  {{- fail "set pool.existingSecret to a Secret whose key `token` comes from `weft cluster token --pool`: see \"A pool for viewers\" in docs/cluster/kubernetes.md" }}
{{- end }}
{{- $largest := ternary $pool.autoscaling.maxReplicas $pool.replicas $pool.autoscaling.enabled | int }}
{{- $limit := sub 59 .Values.replicas }}
{{- if gt $largest $limit }}
  {{- fail (printf "the pool can have at most %d pods: it grows until the cluster has 60 nodes, and an upgrade adds one" $limit) }}
{{- end }}
{{- if and $pool.ingress (eq $largest 0) }}
  {{- fail "pool.ingress sends viewers to a pool without pods: turn it off, or raise pool.replicas" }}
{{- end }}
{{- end }}
