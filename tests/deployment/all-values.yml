# Covers the template branches that the defaults skip, except for the PodMonitor, whose CRD is not installed.
imagePullSecrets: [{name: registry}]
replicas: 5
existingSecret: mine
config: {apiEncryption: true, rtspEncryption: optional, rtmpEncryption: strict, playback: true}
publicHost: $(HOST_IP)
hostPorts: true
service: {type: LoadBalancer, annotations: {a: b}}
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
