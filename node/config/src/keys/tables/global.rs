//! General keys and Weft's own.

use crate::keys::Kind::{
    Address, Bool, Budget, Choice, Choices, Duration, Int, PathKeys, Paths, PowerOfTwo, Secret, Section, Size, Text,
    Texts,
};
use crate::keys::{DAY, Key, key};

pub(crate) static GENERAL: &[Key] = &[
    key("logLevel", Choice(&["error", "warn", "info", "debug"]), "info", "Log verbosity.").served(),
    key("logDestinations", Choices(&["stdout", "file", "syslog", "journald"]), "[stdout]", "Where the log goes.")
        .served()
        .at_restart(),
    key("logStructured", Bool, "no", "Log one JSON object per line instead of text.").served().at_restart(),
    key("logFile", Text, "mediamtx.log", "The log file, when `logDestinations` has `file`.").served().at_restart(),
    key("logFileMaxSize", Size, "0B", "Rotate the log file at this size; 0B disables rotation.").served().at_restart(),
    key("logFileKeep", Int(1, 1000), "5", "How many rotated log files are kept.").served().at_restart(),
    key("sysLogPrefix", Text, "mediamtx", "The name in syslog and journald.").served().at_restart(),
    key("sysLogAddress", Text, "", "Host and UDP port of a syslog server; empty for this machine's.")
        .served()
        .at_restart(),
    key("dumpPackets", Bool, "no", "Write all packets to disk."),
    key("readTimeout", Duration(1, DAY), "10s", "Disconnect a peer that sends nothing for this long.").served(),
    key("writeTimeout", Duration(1, DAY), "10s", "Disconnect a peer that accepts no data for this long.").served(),
    key(
        "mergeWrite",
        Duration(0, 300),
        "0s",
        "Delay media for RTSP, RTMP and SRT readers by up to this long, at most 300 ms, and send it in fewer writes. Saves CPU. With 0, a busy node does so for viewers over TCP.",
    )
    .served(),
    key(
        "drainDelay",
        Duration(0, 600_000),
        "5s",
        "How long a draining node fails its readiness checks before it refuses clients; at most half the drain's deadline.",
    )
    .served(),
    key(
        "writeQueueSize",
        PowerOfTwo,
        "512",
        "Packets queued for a reader. Weft bounds bytes and age instead: `groupMaxBytes`, `groupMaxAge`.",
    ),
    key("udpMaxPayloadSize", Int(64, 1472), "1452", "Largest UDP payload sent over RTSP and SRT. WebRTC sends about 1,200 bytes, and a `udp://` forward 1,316.").served(),
    key(
        "udpReadBufferSize",
        Int(0, 1 << 30),
        "0",
        "Receive buffer in bytes of UDP listeners and of RTSP, SRT and UDP sources; 0 lets Weft choose. Open sockets keep their size.",
    )
    .served(),
    key("runOnConnect", Text, "", "A command run when a client connects.").served(),
    key("runOnConnectRestart", Bool, "no", "Restart the command when it exits.").served(),
    key("runOnDisconnect", Text, "", "A command run when a client disconnects.").served(),
];

pub(crate) static WEFT: &[Key] = &[
    key(
        "compatibility",
        Choice(&["weft", "mediamtx"]),
        "weft",
        "With `mediamtx`, use MediaMTX's defaults where they differ, and report its version in `/v3/info`.",
    )
    .shared()
    .served(),
    key(
        "mode",
        Choice(&["standalone", "cluster", "witness", "edge", "pool"]),
        "standalone",
        "Run standalone, in a cluster, as a witness that only votes, as an edge, or as a pool node; `cluster` with that section.",
    )
    .served()
    .at_restart(),
    key("dataDir", Text, "weft-data", "Where the node keeps its state.").served().at_restart(),
    key(
        "serviceDrainTimeout",
        Duration(0, 60_000),
        "10s",
        "How long a pool node, or a cluster node that runs as a service, drains before it stops; 0s stops it at once.",
    )
    .served()
    .served(),
    key("workers", Int(0, 1024), "0", "Worker threads; 0 is one for each core.").served().at_restart(),
    key("ffmpegPath", Text, "ffmpeg", "The program that transcodes. A bare name is looked up in `PATH`.").served(),
    key(
        "transcodeEncoder",
        Choice(&["auto", "nvenc", "qsv", "vaapi", "v4l2", "videotoolbox", "software", "none"]),
        "auto",
        "The encoder to try first; software stands in if it fails. With `none`, this node does not transcode.",
    )
    .served(),
    key("transcodeGpu", Int(0, 63), "0", "The GPU that encodes. 1 is `/dev/dri/renderD129`, or NVIDIA's second.").served(),
    key("transcodeSlots", Int(0, 1024), "0", "How many outputs this node transcodes at once; 0 is one for each core.").served(),
    key("logBudget", Budget, "25%", "Total memory for all stream logs and their HLS segments.").served().at_restart(),
    key("groupMaxBytes", Size, "32M", "A group of pictures that grows beyond this is cut.").served(),
    key("groupMaxAge", Duration(100, DAY), "20s", "A group of pictures that lasts longer than this is cut.").served(),
    key("startMaxBytes", Size, "8M", "Maximum size of the cached group of pictures that a new reader starts with, unless it gets the `whole` group.")
        .served(),
    key(
        "startMaxAge",
        Duration(0, DAY),
        "20s",
        "Maximum age of the cached group of pictures that a new reader starts with, unless it gets the `whole` group.",
    )
    .served(),
    key(
        "chaos",
        Bool,
        "no",
        "Allow injecting network faults between nodes through the API, for drills: `/cluster/faults`.",
    )
    .served()
    .at_restart(),
    key(
        "clientAddressHeader",
        Text,
        "",
        "The only header in which trusted HTTP proxies report the client; empty for `X-Forwarded-For` or `X-Real-IP`.",
    )
    .served(),
    key(
        "apiPrivilegedIPs",
        Texts,
        "[]",
        "Networks whose API clients may change protected keys and see secrets without credentials. They still need `api`.",
    )
    .served(),
    key(
        "apiPatchNull",
        Choice(&["remove", "ignore"]),
        "ignore",
        "What `null` in a PATCH means: reset the key, or leave it as it is. In a JSON merge patch, it always resets.",
    )
    .shared()
    .served(),
    key("cluster", Section(CLUSTER), "", "Cluster settings of this node.").at_restart().served(),
];

/// The `cluster:` section.
pub(crate) static CLUSTER: &[Key] = &[
    key("node", Text, "", "The node's name; the host name by default.").served(),
    key("zone", Text, "", "Rack, site or region.").served(),
    key(
        "address",
        Address,
        ":8700",
        "Listen address for control, join and lifeline (UDP and TCP); media relays use the next port (UDP).",
    )
    .served(),
    key("advertise", Text, "", "The address that other nodes connect to; `address` by default.").served(),
    key(
        "peers",
        Texts,
        "[]",
        "Addresses of other nodes, tried like those of `bootstrap` when a member is not at its last known address.",
    )
    .served(),
    key("publicHost", Text, "", "The host name under which clients reach this node.").served(),
    key(
        "heartbeat",
        Duration(10, 5_000),
        "40ms",
        "Interval of the Raft leader's heartbeats. If `electionTimeout` is unset too, Weft chooses both.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "electionTimeout",
        Duration(50, 50_000),
        "200ms",
        "Time without a heartbeat before an election; at least four heartbeats. Best left unset, with `heartbeat`.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "suspectAfter",
        Duration(100, 60_000),
        "300ms",
        "A node that is silent for this long is suspect. If unset, at least two measured round trips.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "downAfter",
        Duration(200, 120_000),
        "600ms",
        "A node that is silent for this long is reported as down. If unset, at least four measured round trips.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "claimTimeout",
        Duration(100, 60_000),
        "3s",
        "How long a publisher waits for the cluster to commit its claim of a path.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "voterReplaceAfter",
        Duration(1_000, DAY),
        "10m",
        "How long a voter may be down before another node replaces it.",
    )
    .same_on_all_nodes()
    .served(),
    key(
        "relayLatencyMax",
        Duration(50, 10_000),
        "500ms",
        "A congested relay drops media older than this and continues with the next group of pictures.",
    )
    .same_on_all_nodes()
    .served(),
    key("metered", Bool, "no", "On an edge, save traffic on its uplink. Its failure is then noticed after 72 s.")
        .served(),
    key("join", Secret, "", "A join token from `weft cluster token`; used if the node is not in a cluster yet.")
        .served(),
    key("bootstrap", Section(BOOTSTRAP), "", "How a new cluster forms.").served(),
];

/// The `cluster.bootstrap:` section.
pub(crate) static BOOTSTRAP: &[Key] = &[
    key("expect", Int(1, 7), "1", "How many nodes form the cluster.").same_on_all_nodes().served(),
    key("peers", Texts, "[]", "Addresses of the nodes that form the cluster.").same_on_all_nodes().served(),
    key("secretFile", Text, "", "The file with the secret that the nodes share.").served(),
];

pub(crate) static PATHS: &[Key] = &[
    key("pathDefaults", PathKeys, "", "Default settings of every path.").shared().served(),
    key(
        "paths",
        Paths,
        "{all_others: {}}",
        "Paths: a name, a regular expression after `~`, or `all_others`. Looked up in this order.",
    )
    .shared()
    .served(),
];
