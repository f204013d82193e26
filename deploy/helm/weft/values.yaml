# See docs/kubernetes.md.

image:
  # Required. There is no public image: build deploy/Dockerfile and push it to your registry.
  repository: ""
  # The chart's appVersion by default.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The first three pods form the cluster, and others join it.
replicas: 3
# Only pods from this ordinal on are upgraded. deploy/canary/upgrade sets it.
partition: 0
# How long an upgraded pod must be ready before the next one stops.
minReadySeconds: 10
# How long clients have to leave a pod that stops.
drainSeconds: 30

# A Secret with the key `cluster.key`. Without one the chart generates it, which does not work with `helm template` or Argo CD.
existingSecret: ""

# Allows faults to be injected through the API.
chaos: false

# Keys of weft.yml. Whoever may read pods can read them: put passwords in `env`, or hash them.
# Paths and users are read once, when the cluster forms; change them later with `weft config import`.
config:
  logStructured: true
  metricsPerSession: false
  # RTP over UDP does not pass through a Service.
  rtspTransports: [tcp]
  authInternalUsers:
    - user: any
      permissions: [{action: publish}, {action: read}]
    - user: any
      ips: [127.0.0.1, "::1"]
      permissions: [{action: api}, {action: metrics}]
    # The NetworkPolicy narrows this to `networkPolicy.metricsFrom`.
    - user: any
      ips: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]
      permissions: [{action: metrics}]

# Where clients reach one particular pod, for WebRTC and for redirects during a drain. May contain $(POD_NAME) and $(HOST_IP).
publicHost: ""
# Opens the media ports on each pod's machine. The Pod Security levels `baseline` and `restricted` forbid that.
hostPorts: false

service:
  type: ClusterIP
  annotations: {}
  # Sends clients to pods that are not ready. Set it while the quorum is lost, so that readers can still connect.
  publishNotReadyAddresses: false

# Each list holds peers of a NetworkPolicy. An empty list admits nobody.
networkPolicy:
  enabled: true
  clientsFrom:
    - namespaceSelector: {}
    - ipBlock: {cidr: 0.0.0.0/0}
    - ipBlock: {cidr: "::/0"}
  metricsFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  apiFrom: []
  # Rules for cameras, webhooks and collectors. If there are any, pods reach only these, each other and DNS.
  egress: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}

persistence:
  size: 1Gi
  storageClass: ""

# No CPU limit: a throttled node misses heartbeats and is declared down.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# `required` puts each pod on its own machine. `preferred` also runs on fewer, where one machine can take the quorum with it.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# Added to the pod as written.
env: []
volumes: []
volumeMounts: []
