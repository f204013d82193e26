# Covers the template branches that the defaults skip, except for the PodMonitor, whose CRD is not installed.
imagePullSecrets: [{name: registry}]
replicas: 5
existingSecret: mine
config:
  authInternalUsers: [{user: any, permissions: [{action: read}]}]
  apiEncryption: true
  rtspEncryption: optional
  rtmpEncryption: strict
  playback: true
  rtspTransports: [tcp, udp]
  webrtcLocalTCPAddress: ":8189"
publicHost: $(HOST_IP)
hostPorts: true
service: {type: LoadBalancer, annotations: {a: b}, sessionAffinity: ClientIP, loadBalancerSourceRanges: [192.0.2.0/24]}
ingress:
  enabled: true
  className: nginx
  annotations: {a: b}
  hlsHost: hls.example
  webrtcHost: webrtc.example
  tlsSecret: tls
  trustedProxies: [10.0.0.0/8]
podServices: {enabled: true, host: $(POD_NAME).media.example, annotations: {name: $(POD_NAME).media.example}}
turn: {url: "turn:turn.example:3478", existingSecret: turn}
networkPolicy:
  clientsFrom: []
  apiFrom: [{podSelector: {}}]
  egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]
persistence: {storageClass: fast}
recordings: {enabled: true, storageClass: large, moveImage: busybox}
antiAffinity: preferred
nodeSelector: {a: b}
tolerations: [{operator: Exists}]
priorityClassName: system-cluster-critical
podAnnotations: {a: b}
env: [{name: WEFT_LOGLEVEL, value: debug}]
volumes: [{name: tls, secret: {secretName: tls}}]
volumeMounts: [{name: tls, mountPath: /tls}]
pool: {enabled: true, existingSecret: token, nodeSelector: {pool: viewers}, autoscaling: {enabled: true}}
