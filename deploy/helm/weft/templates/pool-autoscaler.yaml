{{- if and (.Values.pool).enabled ((.Values.pool).autoscaling).enabled }}
{{- $scaling := .Values.pool.autoscaling }}
{{- if gt (int $scaling.minReplicas) (int $scaling.maxReplicas) }}
{{- fail "pool.autoscaling.minReplicas is above maxReplicas" }}
{{- end }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "weft.name" . }}-pool
  {{- include "weft.metadata" . | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "weft.name" . }}-pool}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
    {{- if eq $scaling.metric "capacity" }}
    {{- if not (or .Values.config.capacityReaders .Values.config.capacityEgressMbps .Values.config.capacityCPUPercent) }}
    {{- fail "set config.capacityReaders or config.capacityEgressMbps, or the autoscaler's metric is always 0" }}
    {{- end }}
    - type: Pods
      pods:
        metric: {name: weft_load_capacity_ratio}
        target: {type: AverageValue, averageValue: {{ mul $scaling.targetPercent 10 }}m}
    {{- else }}
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $scaling.targetPercent }}}
    {{- end }}
  behavior:
    # The viewers of a pod that leaves have to reconnect to the others.
    scaleDown:
      policies: [{type: Pods, value: 1, periodSeconds: 60}]
{{- end }}
