{{/* The users of a release whose values list none. With an endpoint or JWTs, those decide about media. */}}
{{- define "weft.defaultUsers" -}}
{{- if not (has .authMethod (list "http" "jwt")) }}
- user: any
  ips: [127.0.0.0/8, 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, 169.254.0.0/16, "::1", "fe80::/10", "fc00::/7"]
  permissions: [{action: publish}, {action: read}]
{{- end }}
{{ include "weft.operatorUsers" . }}
{{- end }}

{{/* The NetworkPolicy narrows the second entry to `networkPolicy.metricsFrom`. */}}
{{- define "weft.operatorUsers" -}}
- user: any
  ips: [127.0.0.1, "::1"]
  permissions: [{action: api}, {action: metrics}]
- user: any
  ips: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]
  permissions: [{action: metrics}]
{{- end }}

{{/* The default up to chart 0.5.0. `--reuse-values` and copies of values.yaml still have it, although nobody chose it. */}}
{{- define "weft.formerDefaultUsers" -}}
- user: any
  permissions: [{action: publish}, {action: read}]
{{ include "weft.operatorUsers" . }}
{{- end }}

{{/* Whether a configuration says who gets in. */}}
{{- define "weft.statesAccess" -}}
{{- $defaults := list (include "weft.defaultUsers" . | fromYamlArray) (include "weft.formerDefaultUsers" . | fromYamlArray) }}
{{- $listsUsers := and (kindIs "slice" .authInternalUsers) (not (has .authInternalUsers $defaults)) }}
{{- if or $listsUsers (has .authMethod (list "http" "jwt")) }}true{{ end }}
{{- end }}

{{/* Whether a configuration has logins: a named user, an endpoint or JWTs. */}}
{{- define "weft.hasLogins" -}}
{{- $found := has .authMethod (list "http" "jwt") }}
{{- range .authInternalUsers }}
  {{- $found = or $found (ne (toString .user) "any") }}
{{- end }}
{{- if $found }}true{{ end }}
{{- end }}

{{/* The values that make the release reachable from outside Kubernetes. The pool's Service follows `service.type`. */}}
{{- define "weft.exposures" -}}
{{- if ne .Values.service.type "ClusterIP" }}
- service.type
{{- end }}
{{- if (.Values.ingress).enabled }}
- ingress.enabled
{{- end }}
{{- if (.Values.podServices).enabled }}
- podServices.enabled
{{- end }}
{{- if .Values.hostPorts }}
- hostPorts
{{- end }}
{{- end }}

{{/* Whether the installed release already has one of the exposures that the values ask for. */}}
{{- define "weft.isExposed" -}}
{{- $name := include "weft.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $type := lookup "v1" "Service" $namespace $name | dig "spec" "type" "ClusterIP" }}
{{- $pod := lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "template" "spec" dict | toJson }}
{{- $service := and (ne .Values.service.type "ClusterIP") (ne $type "ClusterIP") }}
{{- $ingress := and (.Values.ingress).enabled (lookup "networking.k8s.io/v1" "Ingress" $namespace $name) }}
{{- $podServices := and (.Values.podServices).enabled (lookup "v1" "Service" $namespace (printf "%s-0" $name)) }}
{{- $hostPorts := and .Values.hostPorts (contains "\"hostPort\":" $pod) }}
{{- if or $service $ingress $podServices $hostPorts }}true{{ end }}
{{- end }}

{{/* Fails if clients from outside would meet the default users. A balancer may give every client a private address. */}}
{{- define "weft.requireAccessRules" -}}
{{- with include "weft.exposures" . | fromYamlArray | join ", " }}
  {{- if not (include "weft.statesAccess" $.Values.config) }}
    {{- fail (include "weft.accessAdvice" .) }}
  {{- end }}
  {{- $installed := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "weft.name" $) }}
  {{- $before := dig "spec" "template" "metadata" "annotations" "weft.yml" "" $installed }}
  {{- if and $before (not (include "weft.statesAccess" (fromYaml $before))) (not (include "weft.isExposed" $)) }}
    {{- fail (printf "the running cluster keeps its users until an import, so %s could expose it with the default ones. Nothing was changed. Use two upgrades: first add the users and import them, and then expose the release. See \"Who gets in\" in docs/cluster/kubernetes.md" .) }}
  {{- end }}
{{- end }}

{{- if not (kindIs "slice" .Values.config.authInternalUsers) }}
  {{- range .Values.env }}
    {{- if regexMatch "^(WEFT|MTX)_AUTH(METHOD|INTERNALUSERS)" (toString .name) }}
      {{- fail (printf "the chart cannot see what %s says, and its default users could stay in effect. List the users in config.authInternalUsers, or write `authInternalUsers: []` there if variables supply them all" .name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "weft.accessAdvice" -}}
the values expose Weft outside Kubernetes ({{ . }}), but do not say who gets in. List the users, for example:

  config:
    authInternalUsers:
      - {user: admin, permissions: [{action: api}, {action: publish}, {action: read}]}
      - user: any
        ips: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]
        permissions: [{action: metrics}]
  env:
    - {name: WEFT_AUTHINTERNALUSERS_0_PASS, valueFrom: {secretKeyRef: {name: weft-admin, key: password}}}

To let everybody watch, add {user: any, ips: [0.0.0.0/0, "::/0"], permissions: [{action: read}]} to the list.
If variables or the console supply all users, write `authInternalUsers: []`. Or set config.authMethod to http or jwt.
See "Who gets in" in docs/cluster/kubernetes.md
{{- end }}
