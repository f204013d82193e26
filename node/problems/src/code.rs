//! The table of codes. A released code keeps its name and its meaning, and `docs/operate/troubleshooting.md` has a row
//! for each.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How urgent a problem is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProblemSeverity {
    /// Streams or footage are being lost, or the cluster does not work.
    Error,
    /// Somebody should act.
    #[default]
    Warning,
    /// It may be intended.
    Note,
}

impl ProblemSeverity {
    /// Its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Note => "note",
        }
    }
}

/// Which nodes can see a problem.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Visibility {
    /// The node that has it, which tells the others.
    Local,
    /// Every core node, from the replicated state and the heartbeats.
    Shared,
}

struct CodeInfo {
    name: &'static str,
    severity: ProblemSeverity,
    visibility: Visibility,
    delay_seconds: u64,
    title: &'static str,
}

macro_rules! codes {
    ($($code:ident = $name:literal, $severity:ident, $visibility:ident, $delay:literal, $title:literal;)*) => {
        /// The kind of a problem.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ProblemCode {
            $(#[doc = $title] $code,)*
        }

        impl ProblemCode {
            /// All codes. Causes come before their consequences.
            pub const ALL: &[Self] = &[$(Self::$code,)*];

            const fn info(self) -> CodeInfo {
                match self {
                    $(Self::$code => CodeInfo {
                        name: $name,
                        severity: ProblemSeverity::$severity,
                        visibility: Visibility::$visibility,
                        delay_seconds: $delay,
                        title: $title,
                    },)*
                }
            }
        }
    };
}

// The number is how many seconds a finding must last. It hides what heals by itself: an election, a reconnection, a node
// that is joining. It is zero where the code that detects the cause has already waited.
codes! {
    DiskFailed = "diskFailed", Error, Local, 0, "Data folder not writable";
    DiskHung = "diskHung", Error, Local, 0, "Disk hung";
    DiskSlow = "diskSlow", Warning, Local, 0, "Disk slow";
    DiskAlmostFull = "diskAlmostFull", Warning, Local, 0, "Disk almost full";
    StateUnusable = "stateUnusable", Warning, Local, 0, "File of the data folder unusable";
    CertificateInvalid = "certificateInvalid", Error, Local, 0, "Certificate not valid";
    CertificateExpiring = "certificateExpiring", Warning, Local, 0, "Certificate expiring";
    PortTaken = "portTaken", Warning, Local, 0, "Port taken";
    ClockWrong = "clockWrong", Warning, Local, 4, "Clock differs";

    NodeDown = "nodeDown", Error, Shared, 3, "Node down";
    EdgeDown = "edgeDown", Warning, Shared, 3, "Edge down";
    NoQuorum = "noQuorum", Error, Local, 3, "No quorum";
    LevelHeldDown = "levelHeldDown", Error, Shared, 5, "A member holds the protocol level down";
    NodeSilent = "nodeSilent", Warning, Shared, 5, "Problems unknown";
    NodeStalling = "nodeStalling", Warning, Local, 0, "Node keeps stalling";
    NodeOverloaded = "nodeOverloaded", Error, Local, 0, "Node too slow for its viewers";
    NodeFull = "nodeFull", Warning, Local, 0, "Node full";
    ConnectionsRefused = "connectionsRefused", Warning, Local, 0, "Connections refused";
    NodeLagging = "nodeLagging", Warning, Local, 4, "Node lagging";
    NodeDraining = "nodeDraining", Note, Shared, 0, "Node draining";
    SingleVoter = "singleVoter", Warning, Shared, 7, "Single voter";
    NoSpareVoter = "noSpareVoter", Warning, Shared, 7, "No voter to spare";
    ForeignPeer = "foreignPeer", Error, Local, 0, "Peer outside this cluster";
    WaitingForPeers = "waitingForPeers", Warning, Local, 0, "Cluster not formed yet";
    JoinIgnored = "joinIgnored", Warning, Local, 0, "Join token ignored";
    SecretChanged = "secretChanged", Warning, Local, 0, "Cluster secret does not match";
    EdgeRefused = "edgeRefused", Warning, Shared, 0, "Edge not let in";
    RelayBlocked = "relayBlocked", Error, Shared, 4, "Relay port blocked";
    LinkDown = "linkDown", Warning, Shared, 6, "No direct link";

    FileNotLoaded = "fileNotLoaded", Warning, Local, 2, "Configuration file not loaded";
    UsersNotApplied = "usersNotApplied", Warning, Local, 3, "The file's users are not in effect";
    FileOverridden = "fileOverridden", Warning, Local, 3, "An edit of the file is not in effect";
    FileDiffers = "fileDiffers", Note, Local, 3, "The file's settings are not in effect";
    FileReverted = "fileReverted", Warning, Local, 0, "The file has lost changes of the API";
    PasswordMissing = "passwordMissing", Error, Shared, 0, "A user has no password";
    PermissionIgnored = "permissionIgnored", Warning, Shared, 0, "A permission does not work as written";
    AccessOpen = "accessOpen", Warning, Shared, 0, "Open to everybody";
    TokensUnchecked = "tokensUnchecked", Warning, Shared, 0, "Tokens for other services are accepted";
    NetworkRefused = "networkRefused", Warning, Local, 3, "Clients outside private networks are refused";
    PathUnplaceable = "pathUnplaceable", Warning, Shared, 3, "No such node";

    NotRecorded = "notRecorded", Error, Local, 2, "Not being recorded";
    SourceFailing = "sourceFailing", Warning, Local, 3, "Source failing";
    SourceNotStarted = "sourceNotStarted", Error, Local, 3, "Source not started";
    SourceUnassigned = "sourceUnassigned", Error, Shared, 7, "Source without a node";
    StandbyMissing = "standbyMissing", Warning, Local, 20, "Source without a standby";
    StandbyNotReady = "standbyNotReady", Warning, Local, 15, "A standby cannot take over";
    PublisherMissing = "publisherMissing", Warning, Local, 15, "No publisher to record";
    VideoStalled = "videoStalled", Warning, Local, 2, "Video has stalled";
    TrackRescaled = "trackRescaled", Warning, Local, 0, "A camera's clock is wrong";
    AudioDropped = "audioDropped", Warning, Local, 0, "Audio is dropped";
    CameraEventsFailing = "cameraEventsFailing", Warning, Local, 2, "No camera events";
    ForwardFailing = "forwardFailing", Warning, Local, 3, "Forward failing";
    TranscodeFailing = "transcodeFailing", Warning, Local, 5, "Transcoding failing";

    CopyMissing = "copyMissing", Warning, Local, 0, "Recording without a copy";
    StorageDown = "storageDown", Warning, Local, 0, "Second storage down";
    StorageForeign = "storageForeign", Warning, Local, 0, "Second storage is foreign";
    StorageVersioned = "storageVersioned", Note, Local, 0, "Second storage keeps deleted footage";
    UploadFailing = "uploadFailing", Warning, Local, 2, "Uploads failing";
    UploadBacklog = "uploadBacklog", Warning, Local, 0, "Upload backlog does not shrink";
    CannotRecord = "cannotRecord", Warning, Local, 3, "Node cannot record";
    RecordingWillStop = "recordingWillStop", Warning, Local, 0, "Recording will stop";
    RetentionShort = "retentionShort", Warning, Local, 0, "Less footage than the retention";
    FootageGap = "footageGap", Warning, Local, 0, "Recent gap in the footage";
    FootageEvicted = "footageEvicted", Warning, Local, 0, "Much footage was deleted for space";
    SpaceNotFreed = "spaceNotFreed", Warning, Local, 0, "Deleting frees no space";
    DiskMissing = "diskMissing", Warning, Local, 0, "Disk of recordings is missing";
    FootageHidden = "footageHidden", Warning, Local, 0, "Recordings hidden by a mount";
    FolderUnreadable = "folderUnreadable", Warning, Local, 0, "Recordings cannot be read";
    FootageUndeletable = "footageUndeletable", Warning, Local, 0, "Recordings cannot be deleted";
    FootageHeld = "footageHeld", Warning, Local, 0, "Footage is held";
    FootageKept = "footageKept", Note, Local, 0, "Expired footage is kept";
    FootageUnconfigured = "footageUnconfigured", Note, Local, 0, "Footage outside the configuration";
    BookkeepingFailing = "bookkeepingFailing", Warning, Local, 0, "Notes on recordings unusable";
}

impl ProblemCode {
    /// Finds a code by its name. A newer node may report others.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }

    /// Its name in the API, the metrics and the log.
    pub const fn name(self) -> &'static str {
        self.info().name
    }

    /// How urgent it is.
    pub const fn severity(self) -> ProblemSeverity {
        self.info().severity
    }

    /// A few words for people.
    pub const fn title(self) -> &'static str {
        self.info().title
    }

    /// Whether every core node sees it by itself, so that no node reports it to another.
    pub fn is_shared(self) -> bool {
        self.info().visibility == Visibility::Shared
    }

    /// Whether it concerns recordings.
    pub fn is_about_recordings(self) -> bool {
        self == Self::NotRecorded || self >= Self::CopyMissing
    }

    /// How long a finding must last to be a problem.
    pub(super) const fn delay(self) -> Duration {
        Duration::from_secs(self.info().delay_seconds)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Reads a file of the repository.
    fn read(path: &str) -> String {
        std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn troubleshooting_page_has_exactly_these_codes() {
        let page = read("docs/operate/troubleshooting.md");
        let rows = page.lines().filter_map(|line| line.strip_prefix("| **"));
        let documented: Vec<String> = rows.map(|row| row.split(" | ").take(2).collect::<Vec<_>>().join(" ")).collect();
        let codes = ProblemCode::ALL.iter().map(|code| format!("{}** {}", code.name(), code.severity().name()));
        assert_eq!(documented, codes.collect::<Vec<_>>());
    }

    #[test]
    fn general_alert_names_only_known_codes() {
        let alerts = read("deploy/prometheus/alerts.yml");
        let (_, rest) = alerts.split_once("weft_problems{severity!=\"note\", code!~\"").unwrap();
        let (excluded, _) = rest.split_once('"').unwrap();
        let unknown: BTreeSet<&str> = excluded.split('|').filter(|name| ProblemCode::parse(name).is_none()).collect();
        assert_eq!(unknown, BTreeSet::new());
    }
}
