# Weft's configuration: every key with the value that it has when nobody sets it. A file needs only what it changes.
#
# Made by `weft config sample`. Also as environment variables (WEFT_LOGLEVEL, MTX_LOGLEVEL) and flags (--set logLevel=debug).
# `weft config check FILE` says what is wrong with a file; a running node takes a changed file at once, or leaves it
# as a whole and says why. Keys marked (not yet) are accepted and have no effect in this version.

###############################################
# General

# How much is logged.
logLevel: info
# Where the log goes (syslog: not yet).
logDestinations: [stdout]
# One JSON object a line instead of text.
logStructured: no
# The log file, when `logDestinations` has `file`.
logFile: mediamtx.log
# The name in the system log. (not yet)
sysLogPrefix: mediamtx
# Write all packets to disk. (not yet)
dumpPackets: no
# A peer that sends nothing for so long is dropped.
readTimeout: 10s
# A peer that takes nothing for so long is dropped.
writeTimeout: 10s
# Packets queued for a reader. Weft bounds bytes and age instead: `groupMaxBytes`, `groupMaxAge`. (not yet)
writeQueueSize: 512
# Largest UDP payload sent.
udpMaxPayloadSize: 1452
# Receive buffer of UDP sockets in bytes; 0 leaves the system's.
udpReadBufferSize: 0
# A command run when a client connects. (not yet)
runOnConnect: ''
# Run it again when it ends. (not yet)
runOnConnectRestart: no
# A command run when a client disconnects. (not yet)
runOnDisconnect: ''

###############################################
# Weft

# Alone, with others, or only voting; with a `cluster` section `cluster`.
mode: standalone
# Where the node keeps its state.
dataDir: weft-data
# Worker threads; 0 is one for each core.
workers: 0
# Memory that all stream logs, and the HLS segments made of them, may use together.
logBudget: 25%
# A group of pictures that grows beyond this is cut.
groupMaxBytes: 32M
# A group of pictures that lasts longer than this is cut.
groupMaxAge: 20s
# The most that a new reader is sent at once to start with a whole group.
startMaxBytes: 8M
# The oldest group that a new reader is started with.
startMaxAge: 20s
# Faults between nodes may be injected through the API, for drills: `/cluster/faults`.
chaos: no
# This node's place in a cluster.
# cluster:
#   # The node's name; the host name by default.
#   node: ''
#   # Rack, site or region.
#   zone: ''
#   # Control, join and lifeline (UDP and TCP); media relays on the next port (UDP).
#   address: :8700
#   # What other nodes dial; `address` by default.
#   advertise: ''
#   # Addresses of other nodes. They are looked for there too when they are not where they were, as are those of `bootstrap`.
#   peers: []
#   # The host that clients are told.
#   publicHost: ''
#   # How often the leader says that it lives. Unset, at least the measured round trip between the nodes.
#   heartbeat: 40ms
#   # How long a silent leader is followed; at least four heartbeats. Unset, five of those that are measured.
#   electionTimeout: 200ms
#   # A node that is not heard of for so long is suspect. Unset, at least two measured round trips.
#   suspectAfter: 300ms
#   # After so long an observer says that a node is down. Unset, at least four measured round trips.
#   downAfter: 600ms
#   # How long a publisher waits for the nodes to agree.
#   claimTimeout: 3s
#   # How long a dead node keeps its vote.
#   voterReplaceAfter: 10m
#   # Between nodes, media older than this gives way to the next group, where a connection cannot carry all.
#   relayLatencyMax: 500ms
#   # A token of `weft cluster token`, with which a node that is in no cluster joins one.
#   join: ''
#   # How a new cluster forms.
#   # bootstrap:
#   #   # How many nodes form the cluster.
#   #   expect: 1
#   #   # Addresses of the nodes that form the cluster.
#   #   peers: []
#   #   # The file with the secret that the nodes share.
#   #   secretFile: ''

###############################################
# Authentication

# Who decides what users may do. (not yet)
authMethod: internal
# Users and permissions. By default everybody may publish and read; API and metrics only from this machine. (not yet)
authInternalUsers: [{user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}, {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}, {action: metrics}, {action: pprof}]}]
# URL that is asked, for `http`. (not yet)
authHTTPAddress: ''
# Fingerprint of that server's certificate. (not yet)
authHTTPFingerprint: ''
# Actions that need no question. (not yet)
authHTTPExclude: []
# URL of the keys, for `jwt`. (not yet)
authJWTJWKS: ''
# Fingerprint of that server's certificate. (not yet)
authJWTJWKSFingerprint: ''
# The claim that holds the permissions. (not yet)
authJWTClaimKey: mediamtx_permissions
# Actions that need no token. (not yet)
authJWTExclude: []
# The issuer that is asked for. (not yet)
authJWTIssuer: ''
# The audience that is asked for. (not yet)
authJWTAudience: ''

###############################################
# API

# The HTTP API. On by default, unlike MediaMTX: without users it answers this machine only.
api: yes
# Where it listens.
apiAddress: :9997
# Serve HTTPS. (not yet)
apiEncryption: no
# File with the private key, for HTTPS. (not yet)
apiServerKey: server.key
# File with the certificate, for HTTPS. (not yet)
apiServerCert: server.crt
# Web origins whose pages may use the API. `*` stands for all pages that show a token.
apiAllowOrigins: ['*']
# Proxies whose word on the client's address is taken.
apiTrustedProxies: []

###############################################
# Metrics

# Metrics for Prometheus. (not yet)
metrics: no
# Where it listens. (not yet)
metricsAddress: :9998
# Serve HTTPS. (not yet)
metricsEncryption: no
# File with the private key, for HTTPS. (not yet)
metricsServerKey: server.key
# File with the certificate, for HTTPS. (not yet)
metricsServerCert: server.crt
# Web origins that may ask (CORS). (not yet)
metricsAllowOrigins: ['*']
# Proxies whose word on the client's address is taken. (not yet)
metricsTrustedProxies: []

###############################################
# Profiling

# Profiles for developers. (not yet)
pprof: no
# Where it listens. (not yet)
pprofAddress: :9999
# Serve HTTPS. (not yet)
pprofEncryption: no
# File with the private key, for HTTPS. (not yet)
pprofServerKey: server.key
# File with the certificate, for HTTPS. (not yet)
pprofServerCert: server.crt
# Web origins that may ask (CORS). (not yet)
pprofAllowOrigins: ['*']
# Proxies whose word on the client's address is taken. (not yet)
pprofTrustedProxies: []

###############################################
# Playback

# Serves recordings. (not yet)
playback: no
# Where it listens. (not yet)
playbackAddress: :9996
# Serve HTTPS. (not yet)
playbackEncryption: no
# File with the private key, for HTTPS. (not yet)
playbackServerKey: server.key
# File with the certificate, for HTTPS. (not yet)
playbackServerCert: server.crt
# Web origins that may ask (CORS). (not yet)
playbackAllowOrigins: ['*']
# Proxies whose word on the client's address is taken. (not yet)
playbackTrustedProxies: []

###############################################
# RTSP

# The RTSP server.
rtsp: yes
# What clients may ask for.
rtspTransports: [udp, multicast, tcp]
# Only RTSP, both, or only RTSPS.
rtspEncryption: no
# RTSP over TCP.
rtspAddress: :8554
# RTSPS over TCP.
rtspsAddress: :8322
# RTP over UDP; an even port.
rtpAddress: :8000
# RTCP over UDP; the port after RTP's.
rtcpAddress: :8001
# Addresses for multicast.
multicastIPRange: 224.1.0.0/16
# RTP over multicast; an even port.
multicastRTPPort: 8002
# RTCP over multicast; the port after RTP's.
multicastRTCPPort: 8003
# SRTP over UDP; an even port. (not yet)
srtpAddress: :8004
# SRTCP over UDP; the port after SRTP's. (not yet)
srtcpAddress: :8005
# SRTP over multicast; an even port. (not yet)
multicastSRTPPort: 8006
# SRTCP over multicast; the port after SRTP's. (not yet)
multicastSRTCPPort: 8007
# File with the private key, for RTSPS.
rtspServerKey: server.key
# File with the certificate, for RTSPS.
rtspServerCert: server.crt
# How clients may prove who they are.
rtspAuthMethods: [basic]
# Proxies whose word on the client's address is taken (PROXY protocol).
rtspTrustedProxies: []

###############################################
# RTMP

# The RTMP server.
rtmp: yes
# Only RTMP, both, or only RTMPS.
rtmpEncryption: no
# RTMP over TCP.
rtmpAddress: :1935
# RTMPS over TCP.
rtmpsAddress: :1936
# File with the private key, for RTMPS.
rtmpServerKey: server.key
# File with the certificate, for RTMPS.
rtmpServerCert: server.crt
# Proxies whose word on the client's address is taken (PROXY protocol).
rtmpTrustedProxies: []

###############################################
# HLS

# The HLS server.
hls: yes
# Where it listens.
hlsAddress: :8888
# Serve HTTPS.
hlsEncryption: no
# File with the private key, for HTTPS.
hlsServerKey: server.key
# File with the certificate, for HTTPS.
hlsServerCert: server.crt
# Web origins that may ask (CORS).
hlsAllowOrigins: ['*']
# Proxies whose word on the client's address is taken.
hlsTrustedProxies: []
# Make segments even when nobody reads.
hlsAlwaysRemux: no
# Kind of playlist and segments.
hlsVariant: lowLatency
# Segments in the playlist, up to 1000; 7 or more for low latency, else 3.
hlsSegmentCount: 7
# Shortest segment.
hlsSegmentDuration: 1s
# Shortest part, for low latency.
hlsPartDuration: 200ms
# Largest segment.
hlsSegmentMaxSize: 50M
# Keep segments here instead of in memory. (not yet)
hlsDirectory: ''
# Stop making segments so long after the last request.
hlsMuxerCloseAfter: 60s
# What a CDN says to be let in.
hlsCDNSecret: ''

###############################################
# WebRTC

# The WebRTC server.
webrtc: yes
# Where its HTTP server listens.
webrtcAddress: :8889
# Serve HTTPS.
webrtcEncryption: no
# File with the private key, for HTTPS.
webrtcServerKey: server.key
# File with the certificate, for HTTPS.
webrtcServerCert: server.crt
# Web origins that may ask (CORS).
webrtcAllowOrigins: ['*']
# Proxies whose word on the client's address is taken.
webrtcTrustedProxies: []
# ICE over UDP.
webrtcLocalUDPAddress: :8189
# ICE over TCP.
webrtcLocalTCPAddress: ''
# Tell clients the addresses of the interfaces.
webrtcIPsFromInterfaces: yes
# Only of these interfaces.
webrtcIPsFromInterfacesList: []
# More hosts and addresses to tell clients.
webrtcAdditionalHosts: []
# STUN and TURN servers, for clients and for this node; those with `clientOnly: yes` only for clients.
webrtcICEServers2: []
# How long STUN and TURN servers may take.
webrtcSTUNGatherTimeout: 5s
# How long a handshake may take.
webrtcHandshakeTimeout: 10s
# How long to wait for all tracks.
webrtcTrackGatherTimeout: 2s

###############################################
# SRT

# The SRT server. (not yet)
srt: yes
# SRT over UDP. (not yet)
srtAddress: :8890

###############################################
# MoQ

# The Media over QUIC server. (not yet)
moq: yes
# Its pages, over TCP. (not yet)
moqHTTP2Address: :8892
# WebTransport, over UDP. (not yet)
moqHTTP3Address: :8892
# Native QUIC, over UDP. (not yet)
moqQUICAddress: :8893
# File with the private key. (not yet)
moqServerKey: auto.key
# File with the certificate. (not yet)
moqServerCert: auto.crt
# Web origins that may ask (CORS). (not yet)
moqAllowOrigins: ['*']
# Proxies whose word on the client's address is taken. (not yet)
moqTrustedProxies: []

###############################################
# Paths
#
# What every path has unless it says otherwise.

pathDefaults:

  ###############################################
  # Source

  # Where the stream comes from: `publisher`, or a URL that a node pulls (`rtsp`, `rtmp`, HLS over `http`).
  source: publisher
  # SHA-256 of the source's certificate; without it the certificate must be trusted.
  sourceFingerprint: ''
  # Pull the source only while somebody reads.
  sourceOnDemand: no
  # How long readers wait for it.
  sourceOnDemandStartTimeout: 10s
  # How long it stays without readers.
  sourceOnDemandCloseAfter: 10s
  # Most readers at a time; 0 is no limit.
  maxReaders: 0
  # What SRT readers must know; 10 to 79 characters. (not yet)
  srtReadPassphrase: ''
  # Keep the times that the source sends. (not yet)
  useAbsoluteTimestamp: no
  # A new publisher replaces the one that is there.
  overridePublisher: yes
  # What SRT publishers must know; 10 to 79 characters. (not yet)
  srtPublishPassphrase: ''
  # The path can be read even without a publisher. (not yet)
  alwaysAvailable: no
  # The tracks it then has. (not yet)
  alwaysAvailableTracks: []
  # The file it then plays. (not yet)
  alwaysAvailableFile: ''
  # Send the stream on to these. (not yet)
  forward: []

  ###############################################
  # Weft

  # Pull the source only while the node is part of a quorum: never from two at once.
  sourceExclusive: no
  # How long readers wait for the publisher to come back.
  readerHold: 10s
  # How readers over RTSP and RTMP begin: with the newest group whole, at once and squeezed to the live edge, or with the next one.
  readerStart: automatic
  # A second publisher waits until the active one fails, instead of replacing it.
  standby: no
  # A publisher of a better rank gets the path back once it has been well for 5 s.
  standbyReturn: no
  # How much media the stream's log keeps, beside the two newest groups.
  logKeep: 4s

  ###############################################
  # Recording

  # Record the stream. (not yet)
  record: no
  # Where to, without the ending. (not yet)
  recordPath: './recordings/%path/%Y-%m-%d_%H-%M-%S-%f'
  # Format of the files. (not yet)
  recordFormat: fmp4
  # What is lost at most when the machine dies. (not yet)
  recordPartDuration: 1s
  # Largest part. (not yet)
  recordMaxPartSize: 50M
  # Shortest file. (not yet)
  recordSegmentDuration: 1h
  # When files are removed; 0s is never. (not yet)
  recordDeleteAfter: 1d

  ###############################################
  # RTSP

  # Take MPEG-TS inside RTSP apart. (not yet)
  rtspDemuxMpegts: no
  # How to pull RTSP; `automatic` is `tcp`, where the server does not want that `udp`, and then `multicast`.
  rtspTransport: automatic
  # Take RTP from other ports than promised.
  rtspAnyPort: no
  # Kind of range to ask for.
  rtspRangeType: ''
  # Where the range begins.
  rtspRangeStart: ''
  # The speed to ask for.
  rtspScale: ''
  # Local ports for pulling over UDP.
  rtspUDPSourcePortRange: [32768, 60999]

  ###############################################
  # WebRTC

  # Token for a WHEP source.
  whepBearerToken: ''
  # How long STUN servers may take.
  whepSTUNGatherTimeout: 5s
  # How long a handshake may take.
  whepHandshakeTimeout: 10s
  # How long to wait for all tracks.
  whepTrackGatherTimeout: 2s

  ###############################################
  # Particular sources

  # The SDP of a plain RTP source. (not yet)
  rtpSDP: ''
  # How to pull MoQ. (not yet)
  moqTransport: quic
  # Where readers are sent when `source` is `redirect`. (not yet)
  sourceRedirect: ''

  ###############################################
  # Raspberry Pi camera

  # Which camera. (not yet)
  rpiCameraCamID: 0
  # A second, smaller stream of the same camera. (not yet)
  rpiCameraSecondary: no
  # Width of frames. (not yet)
  rpiCameraWidth: 1920
  # Height of frames. (not yet)
  rpiCameraHeight: 1080
  # Mirror. (not yet)
  rpiCameraHFlip: no
  # Upside down. (not yet)
  rpiCameraVFlip: no
  # Brightness, -1 to 1. (not yet)
  rpiCameraBrightness: 0
  # Contrast, 0 to 16. (not yet)
  rpiCameraContrast: 1
  # Saturation, 0 to 16. (not yet)
  rpiCameraSaturation: 1
  # Sharpness, 0 to 16. (not yet)
  rpiCameraSharpness: 1
  # Exposure mode. (not yet)
  rpiCameraExposure: normal
  # White balance. (not yet)
  rpiCameraAWB: auto
  # Gains of red and blue, for `custom`. (not yet)
  rpiCameraAWBGains: [0, 0]
  # Noise removal. (not yet)
  rpiCameraDenoise: off
  # Shutter speed in microseconds; 0 is automatic. (not yet)
  rpiCameraShutter: 0
  # Metering mode. (not yet)
  rpiCameraMetering: centre
  # Gain; 0 is automatic. (not yet)
  rpiCameraGain: 0
  # Exposure compensation, -10 to 10. (not yet)
  rpiCameraEV: 0
  # Part of the picture: x,y,width,height. (not yet)
  rpiCameraROI: ''
  # High dynamic range. (not yet)
  rpiCameraHDR: no
  # Tuning file. (not yet)
  rpiCameraTuningFile: ''
  # Sensor mode. (not yet)
  rpiCameraMode: ''
  # Frames per second. (not yet)
  rpiCameraFPS: 30
  # Autofocus mode. (not yet)
  rpiCameraAfMode: continuous
  # Autofocus range. (not yet)
  rpiCameraAfRange: normal
  # Autofocus speed. (not yet)
  rpiCameraAfSpeed: normal
  # Lens position, for manual focus. (not yet)
  rpiCameraLensPosition: 0
  # Autofocus window: x,y,width,height. (not yet)
  rpiCameraAfWindow: ''
  # Flicker period in microseconds. (not yet)
  rpiCameraFlickerPeriod: 0
  # Write a text over the picture. (not yet)
  rpiCameraTextOverlayEnable: no
  # That text. (not yet)
  rpiCameraTextOverlay: '%Y-%m-%d %H:%M:%S - MediaMTX'
  # Encoder. (not yet)
  rpiCameraCodec: auto
  # Frames between keyframes. (not yet)
  rpiCameraIDRPeriod: 60
  # Bits per second. (not yet)
  rpiCameraBitrate: 5000000
  # H.264 profile. (not yet)
  rpiCameraH264Profile: auto
  # H.264 level. (not yet)
  rpiCameraH264Level: '4.1'
  # Quality of M-JPEG. (not yet)
  rpiCameraMJPEGQuality: 60

  ###############################################
  # Hooks

  # A command run when the path is set up; not for regular expressions. (not yet)
  runOnInit: ''
  # Run it again when it ends. (not yet)
  runOnInitRestart: no
  # A command run while somebody reads. (not yet)
  runOnDemand: ''
  # Run it again when it ends. (not yet)
  runOnDemandRestart: no
  # How long it may take until the stream is there. (not yet)
  runOnDemandStartTimeout: 10s
  # How long it stays without readers. (not yet)
  runOnDemandCloseAfter: 10s
  # A command run when nobody reads any more. (not yet)
  runOnUnDemand: ''
  # A command run while the stream can be read. (not yet)
  runOnAvailable: ''
  # Run it again when it ends. (not yet)
  runOnAvailableRestart: no
  # A command run when the stream cannot be read any more. (not yet)
  runOnUnavailable: ''
  # A command run while the source is there. (not yet)
  runOnOnline: ''
  # Run it again when it ends. (not yet)
  runOnOnlineRestart: no
  # A command run when the source has gone. (not yet)
  runOnOffline: ''
  # A command run when somebody begins to read. (not yet)
  runOnRead: ''
  # Run it again when it ends. (not yet)
  runOnReadRestart: no
  # A command run when a reader has gone. (not yet)
  runOnUnread: ''
  # A command run when a recorded file is begun. (not yet)
  runOnRecordSegmentCreate: ''
  # A command run when a recorded file is complete. (not yet)
  runOnRecordSegmentComplete: ''

###############################################
# Paths by name. A name that begins with `~` is a regular expression. Names are looked up as they are, then in the
# expressions in their order, then in `all_others`.

paths:
  # cam/front: {maxReaders: 50}
  # '~^guest/.+$': {overridePublisher: no}
  all_others: {}
