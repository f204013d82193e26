//! The table of everything in a node's data folder. A released name and its content never change;
//! `docs/internals/formats.md` describes their contents.
//!
//! This crate's files are written by the storage thread, and the others through `weft_base::state`.

use std::path::{Path, PathBuf};

/// A file or subfolder of the data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateEntry {
    /// Its name in the data folder.
    pub name: &'static str,
    /// The consequence if it exists but cannot be read.
    pub importance: Importance,
    /// Whether a write waits for the disk.
    pub durability: Durability,
    /// How a backup holds it.
    pub backup: Backup,
}

/// How a node treats an entry that exists but cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    /// It holds settings, identity or credentials. The node refuses to start.
    Vital,
    /// The node runs without it, lists a problem, and does not overwrite it.
    Useful,
    /// Nothing, because the node never reads it.
    Scratch,
}

/// Whether a write survives a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The file and its folder are synced.
    Synced,
    /// The system writes it when it sees fit.
    Unsynced,
}

/// How a backup holds an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backup {
    /// Not at all: it belongs to one node, or can be rebuilt.
    Omitted,
    /// As the replicated state, with which a backup begins.
    State,
    /// As a later section, which begins with this line.
    Section(&'static str),
}

macro_rules! table {
    ($($entry:ident = $name:literal, $importance:ident, $durability:ident, $backup:expr, $content:literal;)*) => {
        $(
            #[doc = $content]
            pub const $entry: StateEntry = StateEntry {
                name: $name,
                importance: Importance::$importance,
                durability: Durability::$durability,
                backup: $backup,
            };
        )*

        /// Every entry.
        pub const ALL: &[StateEntry] = &[$($entry,)*];
    };
}

use self::Backup::{Omitted, Section, State};

table! {
    NODE = "node", Vital, Synced, Omitted, "The node's id, incarnation and cluster.";
    LOG = "raft.redb", Vital, Synced, State, "The Raft log and its snapshot.";
    LOG_USED = "raft.used", Vital, Synced, Omitted, "Exists once the log has been written, which tells a lost log from a new one.";
    OUTDATED = "outdated", Vital, Synced, Omitted, "Exists once a peer has seen that the log or the incarnation went back.";
    EDGE = "edge", Vital, Synced, Omitted, "Marks the folder of an edge, and identifies the last token that it has tried.";
    VIEW = "view", Vital, Synced, Omitted, "An edge's part of the cluster's state.";
    EDITS = "edits.json", Vital, Synced, Omitted, "Node-local keys that were set through the API.";
    NEWCOMER = "newcomer", Vital, Synced, Omitted, "Exists until the joined cluster restricts access as the node's file does.";
    AWAITS_PEERS = "awaits-peers", Vital, Synced, Omitted, "Exists while a lone node waits for its bootstrap peers.";
    STORAGES = "storages.json", Vital, Synced, Section("weft storages 1"), "The present and earlier second storages.";

    AUTHORITY = "ca.pem", Vital, Synced, Omitted, "The cluster's CA certificate.";
    AUTHORITY_KEY = "ca.key", Vital, Synced, Omitted, "The CA's key, on voters.";
    EXTRA_AUTHORITIES = "ca.also.pem", Vital, Synced, Section("weft rekeyed 1"), "Additional CAs during a key rotation. It stays, empty, to mark the bootstrap secret as ended.";
    CERTIFICATE = "node.pem", Vital, Synced, Omitted, "The node's certificate.";
    KEY = "node.key", Vital, Synced, Omitted, "The node's key.";
    PAIR = "node.pair", Vital, Synced, Omitted, "Both of them. Written first, because two files cannot be replaced atomically.";
    MEMBERS = "members", Vital, Synced, Omitted, "The members' addresses, for the time before the log has been read.";
    JOIN_KEY = "join.key", Vital, Synced, Omitted, "The key of a pending join request.";
    SECRET_DIGEST = "secret.digest", Vital, Synced, Omitted, "Identifies the secret of the CA, which saves deriving that at each start.";
    API_TOKEN = "api.token", Vital, Synced, Omitted, "The token of admin commands on the node's machine.";
    ACME_ACCOUNT = "acme-account.json", Vital, Synced, Omitted, "The ACME account and its key.";
    ACME_CERTIFICATE = "acme-certificate.json", Vital, Synced, Omitted, "The ACME chain and its key, which must match.";

    ACME_FAILURES = "acme-failures.json", Useful, Synced, Omitted, "Recent failed ACME orders.";
    FILE_ACCESS = "file-access.json", Useful, Synced, Omitted, "Fingerprints of the file's users, as they last were in effect.";
    FILE_SETTINGS = "file-settings.json", Useful, Synced, Omitted, "Fingerprints of the file's settings, as they were when the API overrode them.";
    CAMERA_EVENTS = "camera-events.json", Useful, Synced, Omitted, "The paths whose camera events have worked.";
    CAMERA_STREAMS = "camera-streams.json", Useful, Synced, Omitted, "The last working stream of each ONVIF path.";
    RECORDING_PLACES = "recordings.json", Useful, Synced, Omitted, "The places where the node has had recordings.";
    RECORDING_CLOCK = "recording-clock.json", Useful, Synced, Omitted, "The jumps of the clock, by which footage does not age.";
    RUNNING_EVENTS = "running-events.json", Useful, Synced, Omitted, "The events that a restart resumes.";
    RECORDING_GAPS = "recording-gaps.json", Useful, Synced, Omitted, "The footage that was not stored, or was deleted early.";
    EDGE_PATHS = "edge-paths.json", Useful, Synced, Omitted, "The paths of which each edge may have footage.";
    UPLOADS = "uploads", Useful, Synced, Omitted, "The confirmed uploads. Records are appended without a sync.";
    EVENTS = "events", Useful, Unsynced, Omitted, "A folder with the times of past events.";
    AUDIT = "audit", Useful, Unsynced, Omitted, "A folder with the audit trail.";
    OPEN_SEGMENTS = "open-segments", Useful, Unsynced, Omitted, "A folder that names the segments being recorded.";

    API_ADDRESS = "api.address", Scratch, Unsynced, Omitted, "The only address to which admin commands send the token.";
    RESERVE = "reserve", Scratch, Unsynced, Omitted, "Holds disk space for vital files.";
    PROBE = "probe", Scratch, Synced, Omitted, "Exists while the disk's speed is measured.";
    POOL = "pool", Scratch, Unsynced, Omitted, "A pool node keeps it open, by which `weft doctor` recognises the node.";
}

impl AsRef<Path> for StateEntry {
    fn as_ref(&self) -> &Path {
        self.name.as_ref()
    }
}

impl From<StateEntry> for PathBuf {
    fn from(entry: StateEntry) -> Self {
        entry.name.into()
    }
}
