# Takes the branches of the chart that the defaults leave out, except for the PodMonitor, whose CRD is not installed.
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
antiAffinity: preferred
nodeSelector: {a: b}
tolerations: [{operator: Exists}]
priorityClassName: system-cluster-critical
podAnnotations: {a: b}
env: [{name: WEFT_LOGLEVEL, value: debug}]
volumes: [{name: tls, secret: {secretName: tls}}]
volumeMounts: [{name: tls, mountPath: /tls}]
