# Weft's configuration: every key with its default value. A file needs only the keys that it changes.
#
# Made by `weft config sample`. Keys can also be set by environment variables (WEFT_LOGLEVEL, MTX_LOGLEVEL) and flags
# (--set logLevel=debug). `weft config check FILE` validates a file. A running node reloads a changed file at once; an
# invalid file changes nothing. Keys marked (not yet) are accepted and have no effect in this version.

###############################################
# General

# Log verbosity.
logLevel: info
# Where the log goes.
logDestinations: [stdout]
# Log one JSON object per line instead of text.
logStructured: no
# The log file, when `logDestinations` has `file`.
logFile: mediamtx.log
# Rotate the log file at this size; 0B never does.
logFileMaxSize: 0B
# How many rotated log files are kept.
logFileKeep: 5
# The name in syslog and journald.
sysLogPrefix: mediamtx
# Host and UDP port of a syslog server; empty for this machine's.
sysLogAddress: ''
# Write all packets to disk. (not yet)
dumpPackets: no
# Disconnect a peer that sends nothing for this long.
readTimeout: 10s
# Disconnect a peer that accepts no data for this long.
writeTimeout: 10s
# Packets queued for a reader. Weft bounds bytes and age instead: `groupMaxBytes`, `groupMaxAge`. (not yet)
writeQueueSize: 512
# Largest UDP payload sent.
udpMaxPayloadSize: 1452
# Receive buffer of UDP sockets in bytes; 0 keeps the system default.
udpReadBufferSize: 0
# A command run when a client connects.
runOnConnect: ''
# Restart the command when it exits.
runOnConnectRestart: no
# A command run when a client disconnects.
runOnDisconnect: ''

###############################################
# Weft

# Run standalone, in a cluster, or as a witness that only votes; `cluster` if there is a `cluster` section.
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
# Maximum size of the cached group of pictures that a new reader starts with.
startMaxBytes: 8M
# Maximum age of the cached group of pictures that a new reader starts with.
startMaxAge: 20s
# Allow injecting network faults between nodes through the API, for drills: `/cluster/faults`.
chaos: no
# Cluster settings of this node.
# cluster:
#   # The node's name; the host name by default.
#   node: ''
#   # Rack, site or region.
#   zone: ''
#   # Listen address for control, join and lifeline (UDP and TCP); media relays use the next port (UDP).
#   address: :8700
#   # The address that other nodes connect to; `address` by default.
#   advertise: ''
#   # Addresses of other nodes, tried like those of `bootstrap` when a member is not at its last known address.
#   peers: []
#   # The host name under which clients reach this node.
#   publicHost: ''
#   # Interval of the Raft leader's heartbeats. If unset, at least the measured round trip between the nodes.
#   heartbeat: 40ms
#   # Time without a heartbeat before an election; at least four heartbeats. If unset, five measured heartbeats.
#   electionTimeout: 200ms
#   # A node that is silent for this long is suspect. If unset, at least two measured round trips.
#   suspectAfter: 300ms
#   # A node that is silent for this long is reported as down. If unset, at least four measured round trips.
#   downAfter: 600ms
#   # How long a publisher waits for the cluster to commit its claim of a path.
#   claimTimeout: 3s
#   # How long a voter may be down before another node replaces it.
#   voterReplaceAfter: 10m
#   # A congested relay drops media older than this and continues with the next group of pictures.
#   relayLatencyMax: 500ms
#   # A join token from `weft cluster token`; used if the node is not in a cluster yet.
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

# Authentication method.
authMethod: internal
# Users and permissions. By default everybody may publish and read; API and metrics only from this machine.
authInternalUsers: [{user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}, {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}, {action: metrics}, {action: pprof}]}]
# URL of the authentication server, for `http`.
authHTTPAddress: ''
# Fingerprint of that server's certificate.
authHTTPFingerprint: ''
# Actions that skip HTTP authentication.
authHTTPExclude: []
# How long its answers are reused; 0s asks each time.
authHTTPCacheDuration: 5s
# Ask it again about each session this often; 0s never.
authHTTPRecheckInterval: 0s
# URL of the JWKS, for `jwt`.
authJWTJWKS: ''
# Fingerprint of that server's certificate.
authJWTJWKSFingerprint: ''
# Fetch the keys again when they are this old.
authJWTJWKSRefresh: 1h
# The claim that holds the permissions.
authJWTClaimKey: mediamtx_permissions
# Actions that need no token.
authJWTExclude: []
# Required issuer of tokens.
authJWTIssuer: ''
# Required audience of tokens.
authJWTAudience: ''
# Further issuers, each with its own JWKS. Audience and claim default to the keys above.
authJWTIssuers: []

###############################################
# API

# The HTTP API. On by default, unlike MediaMTX: without users it answers this machine only.
# It is on by default. Writing `yes` lets exclusions and endpoints open it to other hosts.
# api: yes
# Listen address.
apiAddress: :9997
# Serve HTTPS.
apiEncryption: no
# File with the private key, for HTTPS.
apiServerKey: server.key
# File with the certificate, for HTTPS.
apiServerCert: server.crt
# Web origins whose pages may use the API. `*` allows any page that sends a token.
apiAllowOrigins: ['*']
# Proxies trusted to report the client's address.
apiTrustedProxies: []

###############################################
# Metrics

# Metrics for Prometheus.
metrics: no
# Listen address.
metricsAddress: :9998
# Serve HTTPS.
metricsEncryption: no
# File with the private key, for HTTPS.
metricsServerKey: server.key
# File with the certificate, for HTTPS.
metricsServerCert: server.crt
# Web origins whose pages may read metrics. `*` allows any page that sends a token.
metricsAllowOrigins: ['*']
# Proxies trusted to report the client's address.
metricsTrustedProxies: []
# Series for each session and connection, not only their number.
metricsPerSession: yes

###############################################
# Profiling

# Profiles for developers. (not yet)
pprof: no
# Listen address. (not yet)
pprofAddress: :9999
# Serve HTTPS. (not yet)
pprofEncryption: no
# File with the private key, for HTTPS. (not yet)
pprofServerKey: server.key
# File with the certificate, for HTTPS. (not yet)
pprofServerCert: server.crt
# Allowed origins (CORS). (not yet)
pprofAllowOrigins: ['*']
# Proxies trusted to report the client's address. (not yet)
pprofTrustedProxies: []

###############################################
# Playback

# Serves recordings.
playback: no
# Listen address.
playbackAddress: :9996
# Serve HTTPS.
playbackEncryption: no
# File with the private key, for HTTPS.
playbackServerKey: server.key
# File with the certificate, for HTTPS.
playbackServerCert: server.crt
# Allowed origins (CORS).
playbackAllowOrigins: ['*']
# Proxies trusted to report the client's address.
playbackTrustedProxies: []

###############################################
# RTSP

# The RTSP server.
rtsp: yes
# Transports that clients may use.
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
# Authentication methods offered to clients.
rtspAuthMethods: [basic]
# Proxies trusted to report the client's address (PROXY protocol).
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
# Ask for passwords with Adobe's challenge, instead of in the stream key.
rtmpAuthChallenge: no
# Proxies trusted to report the client's address (PROXY protocol).
rtmpTrustedProxies: []

###############################################
# HLS

# The HLS server.
hls: yes
# Listen address.
hlsAddress: :8888
# Serve HTTPS.
hlsEncryption: no
# File with the private key, for HTTPS.
hlsServerKey: server.key
# File with the certificate, for HTTPS.
hlsServerCert: server.crt
# Allowed origins (CORS).
hlsAllowOrigins: ['*']
# Proxies trusted to report the client's address.
hlsTrustedProxies: []
# Make segments even when nobody reads.
hlsAlwaysRemux: no
# Kind of playlist and segments.
hlsVariant: lowLatency
# Segments in the playlist, up to 1000; 7 or more for low latency, else 3.
hlsSegmentCount: 7
# Minimum segment duration.
hlsSegmentDuration: 1s
# Minimum part duration, for low latency.
hlsPartDuration: 200ms
# Maximum segment size.
hlsSegmentMaxSize: 50M
# Keep segments here instead of in memory. (not yet)
hlsDirectory: ''
# Stop the muxer this long after the last request.
hlsMuxerCloseAfter: 60s
# Secret with which a CDN authenticates.
hlsCDNSecret: ''

###############################################
# WebRTC

# The WebRTC server.
webrtc: yes
# Listen address for WHIP, WHEP and the pages.
webrtcAddress: :8889
# Serve HTTPS.
webrtcEncryption: no
# File with the private key, for HTTPS.
webrtcServerKey: server.key
# File with the certificate, for HTTPS.
webrtcServerCert: server.crt
# Allowed origins (CORS).
webrtcAllowOrigins: ['*']
# Proxies trusted to report the client's address.
webrtcTrustedProxies: []
# ICE over UDP.
webrtcLocalUDPAddress: :8189
# ICE over TCP.
webrtcLocalTCPAddress: ''
# Advertise the interfaces' addresses as ICE candidates.
webrtcIPsFromInterfaces: yes
# Advertise only these interfaces.
webrtcIPsFromInterfacesList: []
# More hosts and addresses to advertise to clients.
webrtcAdditionalHosts: []
# STUN and TURN servers, for clients and for this node; those with `clientOnly: yes` only for clients.
webrtcICEServers2: []
# Timeout for gathering STUN and TURN candidates.
webrtcSTUNGatherTimeout: 5s
# Timeout of the WebRTC handshake.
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
# Allowed origins (CORS). (not yet)
moqAllowOrigins: ['*']
# Proxies trusted to report the client's address. (not yet)
moqTrustedProxies: []

###############################################
# ACME

# Obtain and renew the TLS certificate automatically. This accepts the authority's terms of service.
acme: no
# The host names in the certificate.
acmeDomains: []
# Contact address of the account; optional.
acmeEmail: ''
# URL of the authority's directory.
acmeDirectory: https://acme-v02.api.letsencrypt.org/directory
# File with the root certificate of a private authority's own HTTPS server.
acmeCAFile: ''
# The authority connects to port 80, or to port 443.
acmeChallenge: http-01
# Listen address for challenges; by default `:80` or `:443`.
acmeAddress: ''
# Key id of an external account binding, if the authority requires one.
acmeEABKeyID: ''
# Its HMAC key, in base64.
acmeEABKey: ''

###############################################
# Webhooks

# Endpoints that get the events of hooks as signed JSON; without `events`, all of them.
webhooks: []

###############################################
# Paths
#
# Default settings of every path.

pathDefaults:

  ###############################################
  # Source

  # Where the stream comes from: `publisher`, `redirect`, or a URL that a node pulls (`rtsp`, `rtmp`, HLS over `http`).
  source: publisher
  # SHA-256 of the source's certificate; without it the certificate must be trusted.
  sourceFingerprint: ''
  # Pull the source only while somebody reads.
  sourceOnDemand: no
  # How long readers wait for an on-demand source to start.
  sourceOnDemandStartTimeout: 10s
  # How long it keeps running after the last reader has left.
  sourceOnDemandCloseAfter: 10s
  # Maximum number of readers; 0 is no limit.
  maxReaders: 0
  # Passphrase for SRT readers; 10 to 79 characters. (not yet)
  srtReadPassphrase: ''
  # Keep the source's absolute timestamps. (not yet)
  useAbsoluteTimestamp: no
  # A new publisher replaces the current one.
  overridePublisher: yes
  # Passphrase for SRT publishers; 10 to 79 characters. (not yet)
  srtPublishPassphrase: ''
  # The path can be read even without a publisher.
  alwaysAvailable: no
  # Tracks of the built-in picture and silence that play while the path has no publisher.
  alwaysAvailableTracks: []
  # MP4 file to repeat while the path has no publisher.
  alwaysAvailableFile: ''
  # Where readers are sent while nobody publishes: `/path` or a URL.
  fallback: ''
  # Destinations to forward the stream to. (not yet)
  forward: []

  ###############################################
  # Weft

  # Pull the source only while the node is part of a quorum, so that two nodes never pull it at once.
  sourceExclusive: no
  # How long readers wait for the publisher to come back.
  readerHold: 10s
  # Where RTSP and RTMP readers start: at the latest keyframe, catching up to live, or at the next keyframe.
  readerStart: automatic
  # A second publisher waits until the active one fails, instead of replacing it.
  standby: no
  # A publisher with a better rank gets the path back once it has been healthy for 5 s.
  standbyReturn: no
  # How much media the stream's log keeps, beside the two newest groups.
  logKeep: 4s

  ###############################################
  # Recording

  # Record the stream.
  record: no
  # Path of recordings, without the file extension.
  recordPath: './recordings/%path/%Y-%m-%d_%H-%M-%S-%f'
  # Format of the files.
  recordFormat: fmp4
  # Duration of a part: the most that is lost in a crash.
  recordPartDuration: 1s
  # A part that reaches this size ends early.
  recordMaxPartSize: 50M
  # Minimum duration of a file.
  recordSegmentDuration: 1h
  # Delete recordings after this time; 0s is never.
  recordDeleteAfter: 1d

  ###############################################
  # RTSP

  # Demultiplex MPEG-TS carried in RTSP. (not yet)
  rtspDemuxMpegts: no
  # Transport for pulling RTSP; `automatic` tries `tcp`, then `udp`, then `multicast`.
  rtspTransport: automatic
  # Accept RTP from ports that the server did not announce.
  rtspAnyPort: no
  # Type of the Range header.
  rtspRangeType: ''
  # Start of the range.
  rtspRangeStart: ''
  # Playback speed (Scale header).
  rtspScale: ''
  # Local ports for pulling over UDP.
  rtspUDPSourcePortRange: [32768, 60999]

  ###############################################
  # WebRTC

  # Token for a WHEP source.
  whepBearerToken: ''
  # Timeout for gathering STUN candidates.
  whepSTUNGatherTimeout: 5s
  # Timeout of the WebRTC handshake.
  whepHandshakeTimeout: 10s
  # How long to wait for all tracks.
  whepTrackGatherTimeout: 2s

  ###############################################
  # Particular sources

  # The SDP of a plain RTP source. (not yet)
  rtpSDP: ''
  # How to pull MoQ. (not yet)
  moqTransport: quic
  # Where readers are sent when `source` is `redirect`: `/path` or a URL.
  sourceRedirect: ''

  ###############################################
  # Raspberry Pi camera

  # Camera ID. (not yet)
  rpiCameraCamID: 0
  # A second, smaller stream of the same camera. (not yet)
  rpiCameraSecondary: no
  # Width of frames. (not yet)
  rpiCameraWidth: 1920
  # Height of frames. (not yet)
  rpiCameraHeight: 1080
  # Mirror. (not yet)
  rpiCameraHFlip: no
  # Flip vertically. (not yet)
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
  # Region of interest: x,y,width,height. (not yet)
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
  # Enable the text overlay. (not yet)
  rpiCameraTextOverlayEnable: no
  # Text of the overlay. (not yet)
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

  # A command that one node runs while the path is configured; not for regular expressions.
  runOnInit: ''
  # Restart the command when it exits.
  runOnInitRestart: no
  # A command that starts the publisher when a reader asks for the path.
  runOnDemand: ''
  # Restart the command when it exits.
  runOnDemandRestart: no
  # How long readers wait for the command to publish.
  runOnDemandStartTimeout: 10s
  # How long it keeps running after the last reader has left.
  runOnDemandCloseAfter: 10s
  # A command run when nobody reads any more.
  runOnUnDemand: ''
  # A command run while the stream can be read.
  runOnAvailable: ''
  # Restart the command when it exits.
  runOnAvailableRestart: no
  # A command run when the stream cannot be read any more.
  runOnUnavailable: ''
  # A command run while the source is online.
  runOnOnline: ''
  # Restart the command when it exits.
  runOnOnlineRestart: no
  # A command run when the source goes offline.
  runOnOffline: ''
  # A command run for each reader, while it reads.
  runOnRead: ''
  # Restart the command when it exits.
  runOnReadRestart: no
  # A command run when a reader has gone.
  runOnUnread: ''
  # A command run when a recorded file is begun.
  runOnRecordSegmentCreate: ''
  # A command run when a recorded file is complete.
  runOnRecordSegmentComplete: ''

###############################################
# Paths by name. A name that begins with `~` is a regular expression. Names are looked up as they are, then in the
# expressions in their order, then in `all_others`.

paths:
  # cam/front: {maxReaders: 50}
  # '~^guest/.+$': {overridePublisher: no}
  all_others: {}
