//! Turns waiting changes into one Raft entry. Performs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use weft_admin::api::{ConfigError, WriteRequest};
use weft_cluster::limits::AMENDMENT_BYTES_MAX;
use weft_cluster::ownership::{Amendment, Entry, State};
use weft_config::webhooks::{LABELLED_EVENT, USAGE};
use weft_config::{AcceptedEdit, Config, Document, Draft, Edit, EditError, EffectiveConfig, RevisionInfo};

/// The start of a refusal, and whether a configuration uses the feature that it names.
type NewerFeature = (&'static str, fn(&Config) -> bool);

/// The features that a node of 0.5.0 cannot read.
const NEWER_FEATURES: &[NewerFeature] = &[
    ("the key and the action `data` need", Config::uses_data),
    ("the key `readerRewind` needs", Config::uses_rewind),
    ("the key `authJWTRoles` needs", |config| !config.auth.roles.is_empty()),
    ("the key `authJWTHeader` needs", |config| config.auth.token_header.is_some()),
    ("the key `authJWTFirst` needs", |config| !config.auth.first_issuers.is_empty()),
    ("`source: rpiCamera` needs", Config::uses_local_camera),
    ("a source or a `forward` with `moqt://` needs", |config| config.uses_scheme("moqt")),
    ("a `forward` through a tunnel needs", Config::uses_forward_tunnel),
    ("a `forward` with `fillerFor` needs", Config::uses_filler_limit),
    ("the event `labelledEvent` needs", |config| config.webhooks.iter().any(|webhook| webhook.wants(LABELLED_EVENT))),
    ("the event `usage` needs", |config| config.webhooks.iter().any(|webhook| webhook.wants(USAGE))),
];

/// A requested change.
#[derive(Debug)]
pub(super) struct RequestedChange {
    pub(super) edit: Edit,
    pub(super) request: WriteRequest,
}

/// The revision and cluster state that a plan is based on.
pub(super) struct PlanBasis {
    pub(super) config: Arc<EffectiveConfig>,
    /// Whether the next document must be whole.
    pub(super) is_whole: bool,
    /// Whether the revision is stored as items. One that an earlier release stored as a document is converted as a whole.
    has_items: bool,
    /// The fingerprints of those IDs in question that are already committed. One is empty if it is not known.
    committed: BTreeMap<String, String>,
    /// A member that knows nothing of timed data.
    older_node: Option<String>,
}

/// The outcome of each change, and the entry that commits the accepted ones.
pub(super) struct CommitPlan {
    /// The consequences or the refusal of each change.
    pub(super) outcomes: Vec<Result<AcceptedEdit, ConfigError>>,
    /// `None` if nothing changes.
    pub(super) entry: Option<Entry>,
    /// Whether the changes leave the settings as they are.
    pub(super) is_minor: bool,
}

impl PlanBasis {
    /// `ids` are those of the changes and of their entry. `state` may be newer than `config`, in which case the entry
    /// is refused if that matters.
    pub(super) fn new<'a>(
        config: Arc<EffectiveConfig>,
        is_whole: bool,
        state: &State,
        ids: impl Iterator<Item = &'a str>,
    ) -> Self {
        let items = state.config_items();
        let oldest_items = items.and_then(|items| items.revisions().next());
        let has_items = oldest_items.is_some_and(|(oldest, _)| oldest <= config.revision);
        let committed = ids.filter_map(|id| {
            let in_document = || config.document.requests().find(|(known, _)| *known == id);
            let found = items.and_then(|items| items.request(id)).filter(|(revision, _)| *revision <= config.revision);
            let fingerprint = found.map(|(_, print)| print).or_else(|| in_document().map(|(_, print)| print))?;
            Some((id.to_owned(), fingerprint.to_owned()))
        });
        let older_node = state.lacking_data_level().next().map(|member| member.name.clone());
        Self { committed: committed.collect(), config, is_whole, has_items, older_node }
    }

    /// Whether the entry or change with this ID has been committed.
    pub(super) fn is_committed(&self, id: &str) -> bool {
        self.committed.contains_key(id)
    }

    /// Refuses a change that begins to use what a node of 0.5.0 cannot read.
    fn check_older_node(&self, next: &Config) -> Result<(), ConfigError> {
        let Some(node) = &self.older_node else { return Ok(()) };
        match NEWER_FEATURES.iter().find(|(_, is_used)| is_used(next) && !is_used(&self.config.config)) {
            Some((subject, _)) => Err(invalid(format!("{subject} Weft 0.6.0 on all nodes: upgrade {node}"))),
            None => Ok(()),
        }
    }

    /// Validates the changes in order, each on top of the accepted ones. `admit` is told whether a caller without
    /// credentials touches a protected key. An error concerns the accepted changes together.
    pub(super) fn plan(
        &self,
        changes: &[Arc<RequestedChange>],
        (id, write): (&str, RevisionInfo),
        admit: impl Fn(bool) -> Result<(), ConfigError>,
    ) -> Result<CommitPlan, ConfigError> {
        let (mut draft, mut accepted) = (Draft::new(self.config.clone()), Vec::new());
        let mut decide = |change: &Arc<RequestedChange>| {
            if self.is_repeated(change)? {
                return Ok(AcceptedEdit::default());
            }
            let outcome = self.accept(&mut draft, change, &admit)?;
            accepted.push(change.clone());
            Ok(outcome)
        };
        let outcomes = changes.iter().map(&mut decide).collect();
        let what = match accepted.as_slice() {
            [] => return Ok(CommitPlan { outcomes, entry: None, is_minor: true }),
            [only] => only.edit.what(&self.config),
            [first, others @ ..] => format!("{} and {} more", first.edit.what(&self.config), others.len()),
        };
        self.check_older_node(draft.config())?;
        let formed = accepted[0].request.formation;
        let document = draft.document(self.is_whole, RevisionInfo { what, formed, ..write });
        if document.repeats(&self.config.document) {
            return Ok(CommitPlan { outcomes, entry: None, is_minor: true });
        }
        let keyed = accepted.iter().filter_map(|change| Some((change.request.id.clone()?, change.edit.fingerprint())));
        let requests = [(id.to_owned(), String::new())].into_iter().chain(keyed).collect();
        let is_conditional =
            |change: &Arc<RequestedChange>| change.request.expected.is_some() || change.edit.paths().is_none();
        let is_minor = document.minor;
        let is_exclusive = is_minor || accepted.iter().any(is_conditional) || !draft.is_independent();
        let amendment = self.amendment(&document, &draft, requests, is_exclusive)?;
        Ok(CommitPlan { outcomes, entry: Some(Entry::Amend(Arc::new(amendment))), is_minor })
    }

    /// Whether this change was already applied under its ID. A different change with the same ID is refused.
    fn is_repeated(&self, change: &RequestedChange) -> Result<bool, ConfigError> {
        match change.request.id.as_ref().and_then(|id| self.committed.get(id)) {
            None => Ok(false),
            // Revisions from before release 0.5.0 have no fingerprint.
            Some(made) if made.is_empty() || *made == change.edit.fingerprint() => Ok(true),
            Some(_) => Err(ConfigError::OtherChange),
        }
    }

    fn accept(
        &self,
        draft: &mut Draft,
        RequestedChange { edit, request }: &RequestedChange,
        admit: impl Fn(bool) -> Result<(), ConfigError>,
    ) -> Result<AcceptedEdit, ConfigError> {
        // The history also shows the numbers of minor revisions, which have the same settings.
        let EffectiveConfig { settings_revision, revision, .. } = *self.config;
        if request.expected.is_some_and(|expected| !(settings_revision..=revision).contains(&expected)) {
            return Err(ConfigError::OtherRevision(settings_revision));
        }
        let prepared = draft.prepare(edit);
        if !request.is_privileged {
            let protected = prepared.as_ref().ok().and_then(|prepared| draft.protected_key(prepared));
            admit(protected.is_some())?;
            protected.map_or(Ok(()), |key| Err(ConfigError::Protected(key)))?;
        }
        Ok(draft.accept_with_plan(prepared?, edit)?)
    }

    fn amendment(
        &self,
        document: &Document,
        draft: &Draft,
        mut requests: Vec<(String, String)>,
        is_exclusive: bool,
    ) -> Result<Amendment, ConfigError> {
        let before = &self.config.document;
        let stored = self.has_items.then_some(before);
        requests.extend(before.requests().map(|(id, fingerprint)| (id.to_owned(), fingerprint.to_owned())));
        let amendment = Amendment {
            expected: self.config.revision,
            is_exclusive: is_exclusive
                || stored.is_none_or(|stored| stored.whole.is_some() != document.whole.is_some()),
            requests,
            note: document.note(),
            items: document.changed_items(stored, draft.touched()),
        };
        if !amendment.items.iter().filter_map(|(_, text)| text.as_deref()).all(is_readable) {
            return Err(invalid("the configuration is nested too deeply".into()));
        }
        if amendment.bytes() > AMENDMENT_BYTES_MAX {
            let (bytes, most) = (amendment.bytes(), AMENDMENT_BYTES_MAX >> 20);
            return Err(invalid(format!("the change has {bytes} bytes; the limit is {most} MB: make it in parts")));
        }
        Ok(amendment)
    }
}

/// `serde_json` refuses deeper nesting.
const JSON_DEPTH_MAX: usize = 127;

/// Whether an item stays within the parser's depth. In the text of a document, a path's item is three levels down.
fn is_readable(item: &str) -> bool {
    // Parsing an item that has all users would take longer than the rest of a change.
    let (mut depth, mut is_in_string) = (3, false);
    let mut bytes = item.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth -= 1,
            _ => {}
        }
        if depth > JSON_DEPTH_MAX {
            return false;
        }
    }
    true
}

pub(super) const fn invalid(message: String) -> ConfigError {
    ConfigError::Edit(EditError::Invalid(message))
}

#[cfg(test)]
#[path = "commit_plan_test.rs"]
mod tests;
