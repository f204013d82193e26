//! The content of the audit trail.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::text::sanitize;
use weft_config::auth::AccessLink;

use crate::auth::{Action, AuthError, AuthRequest, Credentials};
use crate::limits::AUDIT_TEXT_BYTES_MAX;

/// One entry, as the API and webhooks show it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AuditEntry {
    /// When the act ended, or its result was known.
    #[schema(format = DateTime)]
    pub time: String,
    /// The node that got the request.
    pub node: String,
    /// Such as `login`, `export` or `change`.
    pub act: String,
    /// `ok`, `failed`, `refused`, or `unknown` if the client left first.
    pub result: String,
    /// Why it was refused, such as `wrongCredentials`.
    pub reason: String,
    /// The client's address; empty for a change of the file.
    pub address: String,
    /// Empty without a login. In a refusal, the name that the client claimed.
    pub user: String,
    /// The path, user, node or session that the act concerns.
    pub object: String,
    /// The route, interval or command.
    pub detail: String,
    /// The note of the link that was used, made or revoked.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// The refusals before this one that got no entry, because there were too many.
    pub omitted: u64,
    /// The number of sessions or snapshots without a login that this entry stands for. It is 0 in all other entries.
    pub count: u64,
}

/// Selects entries. An empty field selects all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditFilter {
    /// Words that each occur in some field, in any case.
    pub search: String,
    /// The titles in which a word may occur instead, in lower case, by the path that is an entry's object.
    pub titles: BTreeMap<String, String>,
    /// Selects the entries in which somebody got the video of one of these paths.
    pub paths: Vec<String>,
    /// Selects the entries that are older. It has the form of [`AuditEntry::time`].
    pub before: String,
}

/// A kind of act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditAct {
    /// Uses a permission.
    Use(Action),
    /// Logs in to the console.
    Login,
    /// Gets a snapshot.
    Snapshot,
    /// Changes their own password.
    Password,
    /// Downloads a clip.
    Export,
    /// Deletes footage.
    Delete,
    /// Protects footage, or ends that.
    Protection,
    /// Downloads the cluster's state.
    Backup,
    /// Reads the secrets of paths.
    Secrets,
    /// Ends a session.
    Kick,
    /// Makes or revokes a link.
    Link,
    /// Searches for cameras, or tries one.
    Probe,
    /// Changes anything else.
    Change,
}

/// The outcome of an act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AuditResult {
    /// It was done.
    Done,
    /// It was permitted, but has failed at least in part.
    Failed,
    /// The client left before the result. It may have been done.
    Unknown,
    /// It was not permitted.
    Refused(AuthError),
}

/// An act that is to be recorded.
#[derive(Clone, Debug)]
pub struct AuditEvent {
    /// Its kind.
    pub act: AuditAct,
    /// Its outcome.
    pub result: AuditResult,
    /// The client's address.
    pub address: Option<IpAddr>,
    /// See [`AuditEntry::user`].
    pub user: String,
    /// See [`AuditEntry::object`].
    pub object: String,
    /// See [`AuditEntry::detail`].
    pub detail: String,
    /// See [`AuditEntry::note`]. That of a link which is used is added later.
    pub note: String,
    /// See [`Self::set_series`].
    pub(super) series: Option<u64>,
}

impl AuditAct {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Use(action) => action.as_str(),
            Self::Login => "login",
            Self::Snapshot => "snapshot",
            Self::Password => "password",
            Self::Export => "export",
            Self::Delete => "delete",
            Self::Protection => "protection",
            Self::Backup => "backup",
            Self::Secrets => "secrets",
            Self::Kick => "kick",
            Self::Link => "link",
            Self::Probe => "probe",
            Self::Change => "change",
        }
    }
}

impl AuditResult {
    /// The outcome of a permitted act.
    pub const fn of(is_done: bool) -> Self {
        if is_done { Self::Done } else { Self::Failed }
    }
}

impl AuditEvent {
    /// Creates an event whose result is not known yet.
    pub fn new(act: AuditAct, user: &str, address: Option<IpAddr>, object: &str) -> Self {
        Self {
            act,
            result: AuditResult::Unknown,
            address: address.map(|address| address.to_canonical()),
            user: user.to_owned(),
            object: object.to_owned(),
            detail: String::new(),
            note: String::new(),
            series: None,
        }
    }

    /// Describes a client that gets live video or a snapshot of a path.
    pub fn viewing(act: AuditAct, user: &str, address: IpAddr, path: &str) -> Self {
        let mut event = Self { result: AuditResult::Done, ..Self::new(act, user, Some(address), path) };
        event.set_series(());
        event
    }

    /// Describes an attempt to get access. Attempts with the same secret form a series, so each guess has its own entry.
    pub fn attempt(request: &AuthRequest<'_>, object: &str) -> Self {
        let credentials = request.credentials.as_ref();
        // In a mistyped URL, the name runs on into the password.
        let user = credentials.and_then(|it| it.user().split(['?', '&', ';', ':', '=']).next()).unwrap_or_default();
        let link = request.link().map(AccessLink::session_user);
        let in_token = if user.is_empty() { request.claimed_user() } else { None };
        let user = link.as_deref().or(in_token.as_deref()).unwrap_or(user);
        let mut event = Self::new(AuditAct::Use(request.action), user, Some(request.peer.ip()), object);
        event.detail = request.protocol.to_owned();
        if !matches!(credentials, Some(Credentials::Proof { .. })) {
            event.set_series((credentials.and_then(Credentials::secret), request.token()));
        }
        event
    }

    /// Makes it part of a series. A series has one entry while its events follow closely and differ only in their detail.
    pub fn set_series(&mut self, series: impl Hash) {
        let mut hasher = DefaultHasher::new();
        series.hash(&mut hasher);
        self.series = Some(hasher.finish());
    }

    pub(super) fn to_entry(&self) -> AuditEntry {
        let (result, reason) = match self.result {
            AuditResult::Done => ("ok", ""),
            AuditResult::Failed => ("failed", ""),
            AuditResult::Unknown => ("unknown", ""),
            AuditResult::Refused(error) => ("refused", reason(error)),
        };
        let bounded = |text: &str| sanitize(&text[..text.floor_char_boundary(AUDIT_TEXT_BYTES_MAX)]);
        AuditEntry {
            act: self.act.as_str().to_owned(),
            result: result.to_owned(),
            reason: reason.to_owned(),
            address: self.address.map(|address| address.to_string()).unwrap_or_default(),
            user: bounded(&self.user),
            object: bounded(&self.object),
            detail: bounded(&self.detail),
            note: self.note.clone(),
            ..AuditEntry::default()
        }
    }
}

impl AuditFilter {
    /// Returns the test for an entry.
    pub(super) fn predicate(&self) -> impl Fn(&AuditEntry) -> bool {
        let search = self.search.to_lowercase();
        move |entry| {
            let is_in_title = |word| self.titles.get(&entry.object).is_some_and(|title| title.contains(word));
            (self.before.is_empty() || entry.time < self.before)
                && (self.paths.is_empty() || entry.shows_video() && self.paths.contains(&entry.object))
                && search.split_whitespace().all(|word| is_in_title(word) || entry.contains(word))
        }
    }
}

impl AuditEntry {
    fn shows_video(&self) -> bool {
        let acts = [AuditAct::Use(Action::Read), AuditAct::Use(Action::Playback), AuditAct::Snapshot, AuditAct::Export];
        self.result == "ok" && acts.iter().any(|act| act.as_str() == self.act)
    }

    /// Whether any field contains a text, which is in lower case.
    fn contains(&self, text: &str) -> bool {
        let Self { node, act, result, reason, address, user, object, detail, note, .. } = self;
        [node, act, result, reason, address, user, object, detail, note]
            .iter()
            .any(|it| it.to_lowercase().contains(text))
    }
}

const fn reason(error: AuthError) -> &'static str {
    match error {
        AuthError::NoCredentials => "noCredentials",
        AuthError::WrongCredentials | AuthError::InvalidToken => "wrongCredentials",
        AuthError::Denied => "denied",
        AuthError::Forbidden
        | AuthError::ApiClosed
        | AuthError::ForeignToken
        | AuthError::NoPermissionsClaim
        | AuthError::MalformedPermission => "forbidden",
        AuthError::ExpiredToken | AuthError::SessionOver | AuthError::LinkOver => "expired",
        AuthError::Throttled => "throttled",
        AuthError::Busy
        | AuthError::Unavailable
        | AuthError::NeedsUplink
        | AuthError::UnusableKey
        | AuthError::UnsupportedAlgorithm => "unchecked",
    }
}
