//! The entries of a plan.

use serde::Serialize;
use utoipa::ToSchema;
use weft_base::text::sanitize;

/// The most paths in an effect's list, and in its sentence.
const LISTED_MAX: usize = 1000;
const NAMED_MAX: usize = 10;

/// One consequence of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ChangeEffect {
    /// The kind of effect.
    pub kind: EffectKind,
    /// The user, unless the name is hashed. `any` stands for clients without credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The actions of a permission or a link.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<String>,
    /// A name, or a pattern as in a permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The addresses to which a permission is limited, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ips: Option<String>,
    /// The id of a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// The first 1,000 paths, if it concerns any number.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// The nodes that could not be asked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The key that causes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The new retention; 0 is for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
    /// The number of segments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub segments: Option<u64>,
    /// How many more voters the cluster can lose after the change.
    #[serde(rename = "spareVoters", skip_serializing_if = "Option::is_none")]
    pub spare_voters: Option<i32>,
    /// The same as a sentence.
    pub text: String,
}

/// The kinds of [`ChangeEffect`], in the order of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum EffectKind {
    /// A rollback removes paths.
    PathRemoved,
    /// A user is added.
    UserAdded,
    /// A user is removed.
    UserRemoved,
    /// A user gets another password.
    PasswordChanged,
    /// A user has no password.
    PasswordRemoved,
    /// A user gets a permission.
    AccessGained,
    /// A user loses a permission.
    AccessLost,
    /// A permission that exists already covers a new or renamed path.
    PathCovered,
    /// A permission no longer covers a renamed path.
    PathUncovered,
    /// Somebody gets the video of other paths, as renditions of a path that they may read.
    RenditionOpened,
    /// Somebody loses a path, but may still read its renditions.
    RenditionLeft,
    /// Everybody can play the footage of names whose entries had credentials.
    FootageOpened,
    /// Saved logins of a user end for good.
    LoginEnded,
    /// A link ends for good.
    LinkEnded,
    /// A link follows a renamed path.
    LinkMoved,
    /// Paths keep their own value of a key whose default changes.
    DefaultOverridden,
    /// Paths get another retention.
    RetentionChanged,
    /// Footage will be deleted: it is older than the new retention, or must make way for `recordMinFree`.
    FootageExpires,
    /// Footage is older than the new retention, but keeps its earlier one.
    FootageHeld,
    /// The change may cost footage that could not be counted.
    FootageUnknown,
    /// Footage stays under a name that has no entry.
    FootageLeft,
    /// A new name already has footage.
    FootageInherited,
    /// Footage can no longer be played.
    FootageUnreachable,
    /// Footage that only one node has is saved elsewhere.
    FootageSaved,
    /// A new second storage cannot be used.
    StorageFails,
    /// A disk will fill up with footage that may not be deleted, or no remaining node can record a source.
    RecordingWillStop,
    /// Paths will keep far less than their retention, because other footage may not be deleted.
    RetentionShort,
    /// No node may pull a source.
    SourceUnplaced,
    /// Another node pulls a source.
    SourceMoved,
    /// A publisher has to connect to another node.
    PublisherDisconnected,
    /// The cluster keeps its quorum.
    QuorumKept,
    /// The cluster loses its quorum, at the latest when its draining nodes stop.
    QuorumLost,
    /// Further effects of the kind before it are not listed.
    More,
}

impl EffectKind {
    /// Whether it is about footage that is older than the new retention.
    pub const fn is_expiry(self) -> bool {
        matches!(self, Self::FootageExpires | Self::FootageHeld | Self::FootageUnknown)
    }

    /// Whether the API repeats it in `warnings`.
    pub const fn is_warning(self) -> bool {
        self.is_expiry()
            || matches!(self, Self::FootageOpened | Self::FootageUnreachable | Self::SourceUnplaced)
            || matches!(self, Self::StorageFails | Self::RecordingWillStop | Self::RetentionShort)
    }
}

impl ChangeEffect {
    /// Creates an effect that has only a sentence.
    pub const fn new(kind: EffectKind, text: String) -> Self {
        Self {
            kind,
            user: None,
            actions: Vec::new(),
            path: None,
            ips: None,
            link: None,
            paths: Vec::new(),
            nodes: Vec::new(),
            key: None,
            seconds: None,
            segments: None,
            spare_voters: None,
            text,
        }
    }

    /// Creates an effect on some paths, unless there are none. `sentence` gets their names.
    pub fn on_paths(
        kind: EffectKind,
        paths: impl IntoIterator<Item: ToString>,
        sentence: impl FnOnce(&str) -> String,
    ) -> Option<Self> {
        let mut paths: Vec<_> = paths.into_iter().map(|path| path.to_string()).collect();
        let named: Vec<_> = paths.iter().take(NAMED_MAX).map(|name| format!("`{}`", sanitize(name))).collect();
        let rest = match paths.len() - named.len() {
            0 => String::new(),
            others => format!(" and {others} more"),
        };
        paths.truncate(LISTED_MAX);
        (!paths.is_empty()).then(|| Self { paths, ..Self::new(kind, sentence(&(named.join(", ") + &rest))) })
    }
}
