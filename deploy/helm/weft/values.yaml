# See docs/cluster/kubernetes.md.

image:
  # Required. There is no public image: build deploy/Dockerfile and push it to your registry.
  repository: ""
  # The chart's appVersion by default.
  tag: ""
  # `ffmpeg` appends -ffmpeg to the tag. That image has ffmpeg and a shell, for `transcode` and the commands of hooks.
  variant: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The first three pods form the cluster, and others join it.
replicas: 3
# Only pods with this ordinal or higher are upgraded. deploy/canary/upgrade sets it.
partition: 0
# How long an upgraded pod must be ready before the next one stops.
minReadySeconds: 10
# How long clients have to leave a stopping pod. It accepts new ones for the first 5 s of that: `config.drainDelay`.
drainSeconds: 30

# A Secret with the key `cluster.key`. Without one the chart generates it, which does not work with `helm template` or Argo CD.
existingSecret: ""

# Allows faults to be injected through the API.
chaos: false

# Keys of weft.yml. Anyone who can read pods can see them: put passwords in `env`, or hash them.
# Paths and users are read once, when the cluster forms. Later changes need `importConfig` or `weft config import`.
config:
  logStructured: true
  metricsPerSession: false
  # RTP over UDP does not pass through a Service. With `udp`, clients must connect to a pod's own address.
  rtspTransports: [tcp]
  # Without `authInternalUsers` or `authMethod`, private networks may publish, read and scrape metrics. A LoadBalancer, a NodePort,
  # `ingress`, `podServices` and `hostPorts` require one of these keys: see "Who gets in" in docs/cluster/kubernetes.md.

# Runs `weft config check` in a Job before an upgrade, which stops if `config` or `env` is wrong. It also stops a change that would lose a port.
checkConfig: true

# Refuses an upgrade that would stop a pod while another one is not ready. Turn it off for an upgrade that repairs that pod.
checkReady: true
# For Argo CD, which renders the chart without seeing the pods: an image of kubectl, with which a Job makes that check.
checkReadyImage: ""

# Imports the paths and users in `config` after each upgrade and rollback. This removes those that were added through the API, and keeps what `env` supplies.
# Unless `config` has a named user or an `authMethod`, the Job fails rather than remove users, open access or delete footage.
importConfig:
  enabled: false
  # An image whose entry point is kubectl, within one minor version of the cluster.
  image: registry.k8s.io/kubectl:v1.34.1

# The address at which clients reach a specific pod, for WebRTC and for redirects during a drain. May contain $(POD_NAME) and $(HOST_IP).
publicHost: ""
# Opens the media ports on each pod's machine. The Pod Security levels `baseline` and `restricted` forbid that.
hostPorts: false

service:
  type: ClusterIP
  annotations: {}
  # Sends clients to pods that are not ready. Set it while the quorum is lost, so that readers can still connect.
  publishNotReadyAddresses: false
  # Adds SRT to a LoadBalancer; other types always have it. Some clouds refuse a balancer with both TCP and UDP.
  mixedProtocols: false
  # `ClientIP` sends each client address to one pod. No protocol needs it.
  sessionAffinity: None
  # The networks that may connect to a LoadBalancer; all by default.
  loadBalancerSourceRanges: []

# HTTP(S) for HLS and for WebRTC's signalling. Browsers publish only over HTTPS.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # At least one is required. They must differ, because both servers use the same URL paths.
  hlsHost: ""
  webrtcHost: ""
  # A Secret with a certificate for those names.
  tlsSecret: ""
  # Required: the addresses from which the controller connects. Otherwise all clients share its permissions and limits.
  trustedProxies: []

# WebRTC's media must reach the pod that has the session. Use `podServices`, `turn` or `hostPorts`.
# A LoadBalancer for each pod, with UDP port 8189.
podServices:
  enabled: false
  # Required: a DNS name for each of them, with $(POD_NAME), such as $(POD_NAME).media.example.com.
  host: ""
  # $(POD_NAME) is replaced here too, for example for external-dns.
  annotations: {}

# A TURN server that both the pods and the clients reach.
turn:
  # Such as turn:turn.example.com:3478.
  url: ""
  # A Secret whose key `secret` is the server's shared secret: `static-auth-secret` in coturn.
  existingSecret: ""

# Nodes that only serve viewers, behind the Service NAME-pool. They have no volumes, and never vote.
pool:
  enabled: false
  # Without autoscaling. The pool grows until the cluster has 60 nodes, including those of `replicas` and one more during an upgrade.
  replicas: 2
  # Required: a Secret whose key `token` comes from `weft cluster token --pool`. The pods wait until it exists.
  existingSecret: ""
  # Sends `ingress.hlsHost` to the pool.
  ingress: false
  # The Service has the settings of `service`. These replace its annotations, unless they are empty.
  serviceAnnotations: {}
  # Each of these replaces the top-level value, unless it is empty.
  resources: {}
  nodeSelector: {}
  tolerations: []
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    # `cpu` is the share of the requested CPU. `capacity` is weft_load_capacity_ratio, which needs an adapter for custom
    # metrics, and `config.capacityReaders` or `config.capacityEgressMbps`.
    metric: cpu
    targetPercent: 70

# Each list holds NetworkPolicy peers. An empty list admits nobody.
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
  # Egress rules for cameras, webhooks and collectors. If there are any, pods reach only these, each other and DNS.
  egress: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}

# The volume for each node's state. It also holds the recordings, unless they have their own.
persistence:
  size: 1Gi
  storageClass: ""

# A second volume for each pod, mounted at the default `recordPath`. Adding it to an existing release takes the steps in
# docs/cluster/kubernetes.md, because Kubernetes does not allow a StatefulSet's volumes to change.
recordings:
  enabled: false
  size: 100Gi
  storageClass: ""
  # An image with a shell, such as busybox. If set, each pod first moves earlier recordings from its state volume to this one.
  moveImage: ""

# No CPU limit: a throttled node misses heartbeats and is declared down.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# `required` puts each pod on its own machine. `preferred` allows fewer machines, but losing one can then cost the quorum.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# For a GPU: the id of the host's group `render`, or NVIDIA's runtime class. Request the GPU itself in `resources`.
supplementalGroups: []
runtimeClassName: ""

# Added to the pod as written. For traces, set OTEL_EXPORTER_OTLP_ENDPOINT, and OTEL_SERVICE_NAME to $(POD_NAME).
env: []
volumes: []
volumeMounts: []
