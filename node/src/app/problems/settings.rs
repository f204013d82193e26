//! Checks the configuration, and whether this node's file is in effect.

use std::path::Path;
use std::sync::{Arc, Weak};

use tracing::warn;
use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::state::files::{FILE_ACCESS, FILE_SETTINGS};
use weft_base::state::{DataFolder, StateFile};
use weft_cluster::membership::Cluster;
use weft_config::auth::Action;
use weft_config::formation::is_access_key;
use weft_config::users::describe;
use weft_config::{EffectiveConfig, GlobalKeys};

use super::access;
use super::file_access::AppliedAccess;
use super::file_edits::SeenOverrides;
use crate::app::configuration::lacks_a_file;

/// The most keys or users that a cause names.
pub(super) const NAMED_MAX: usize = 5;

/// Keeps its findings until the configuration changes.
pub(super) struct SettingsCheck {
    file: StateFile<AppliedAccess>,
    /// The cluster's id as text; `None` on a standalone node.
    cluster: Option<String>,
    is_edge: bool,
    applied: AppliedAccess,
    /// The file's keys, if all of them have taken effect.
    applied_file: Option<GlobalKeys>,
    overrides: OverrideCheck,
    checked: Weak<EffectiveConfig>,
    findings: Vec<ProblemFinding>,
}

/// Watches for edits of the file that have no effect.
struct OverrideCheck {
    file: StateFile<SeenOverrides>,
    seen: SeenOverrides,
    listed: Vec<String>,
}

impl OverrideCheck {
    fn new(folder: &DataFolder) -> Self {
        let file = StateFile::<SeenOverrides>::new(folder, FILE_SETTINGS);
        Self { seen: file.load().unwrap_or_default(), file, listed: Vec::new() }
    }

    fn check(&mut self, config: &EffectiveConfig) -> Vec<ProblemFinding> {
        let mut overridden = config.overridden();
        // `usersNotApplied` covers these.
        overridden.retain(|key| !is_access_key(&key.place.to_string()));
        let before = self.seen.clone();
        let file = config.local.fingerprint();
        let mut keys = self.seen.update(file, &overridden);
        keys.extend(self.seen.copied_paths.update(config));
        let keys: Vec<_> = keys.iter().map(|key| format!("`{key}`")).collect();
        let reverted = self.seen.history.update(config);
        if self.seen != before {
            drop(self.file.save_in_background(&self.seen));
        }
        for key in keys.iter().filter(|key| !self.listed.contains(key)).take(NAMED_MAX) {
            warn!("{key} has changed in the file, but a change made through the API overrides it");
        }
        self.listed = keys;
        let cause = format!("a change made through the API overrides the file for {}", some_of(&self.listed));
        let remedy = "`weft config import FILE` applies the file's shared keys, and `weft config rollback 0` all of it; \
                      both remove what only the API has added, unless the import has `--merge`";
        let finding =
            ProblemFinding::new(ProblemCode::FileOverridden, SubjectKind::File, file_name(config), cause, remedy);
        let overridden = (!self.listed.is_empty()).then_some(finding);
        overridden.into_iter().chain(reverted.map(|revision| reverted_file(config, revision))).collect()
    }
}

impl SettingsCheck {
    /// Reads small files of the data folder.
    pub(super) fn new(cluster: &Cluster, folder: &DataFolder) -> Self {
        let file = StateFile::<AppliedAccess>::new(folder, FILE_ACCESS);
        Self {
            cluster: cluster.mesh().map(|mesh| u128::from_be_bytes(mesh.cluster().0).to_string()),
            is_edge: cluster.is_edge(),
            applied: file.load().unwrap_or_default(),
            applied_file: None,
            file,
            overrides: OverrideCheck::new(folder),
            checked: Weak::new(),
            findings: Vec::new(),
        }
    }

    pub(super) fn check(&mut self, config: &Arc<EffectiveConfig>) -> &[ProblemFinding] {
        if self.checked.as_ptr() != Arc::as_ptr(config) {
            self.checked = Arc::downgrade(config);
            self.findings = access::check(&config.config.auth, self.is_edge);
            self.findings.extend(unapplied_settings(config, self.is_edge));
            self.findings.extend(self.overrides.check(config));
            let unapplied = self.unapplied_access(config);
            self.findings.extend(unapplied);
        }
        &self.findings
    }

    fn pending_access(&mut self, config: &EffectiveConfig) -> Vec<String> {
        let file = &config.local.shared.global;
        // Only a change of the file can be pending, and hashing thousands of users takes long.
        if self.applied_file.as_ref() == Some(file) {
            return Vec::new();
        }
        let before = self.applied.clone();
        let in_effect = config.shared.global.to_values();
        let pending = self.applied.update(&file.to_values(), &in_effect, self.cluster.as_deref());
        if self.applied != before {
            // Without the record, the next start compares the file with the settings alone.
            drop(self.file.save_in_background(&self.applied));
        }
        self.applied_file = pending.is_empty().then(|| file.clone());
        pending
    }

    fn unapplied_access(&mut self, config: &EffectiveConfig) -> Option<ProblemFinding> {
        // An edge lacks the secrets to compare, and a new cluster has not chosen a file yet.
        if self.is_edge || self.cluster.is_some() && config.document.whole.is_none() {
            return None;
        }
        let mut pending = self.pending_access(config);
        let unknown = config.document.edits.users.iter().flat_map(|users| users.of_unknown_origin());
        pending.extend(unknown.map(describe));
        pending.sort();
        pending.dedup();
        if pending.is_empty() && config.withheld.is_empty() {
            return None;
        }
        let winner = if config.document.whole.is_some() {
            "the cluster's configuration"
        } else {
            "a change made through the API"
        };
        let overridden = if pending.is_empty() { "its access rules".to_owned() } else { some_of(&pending) };
        let mut cause = format!("{winner} overrides the file for {overridden}");
        if !config.withheld.is_empty() {
            cause += "; the cluster admits anonymous clients, and this node refuses them";
        }
        let remedy = "make the file and the console agree, or see what `weft config import FILE --dry-run` would do; an \
                      import also removes what the file lacks, unless it has `--merge`";
        Some(ProblemFinding::new(ProblemCode::UsersNotApplied, SubjectKind::File, file_name(config), cause, remedy))
    }
}

fn reverted_file(config: &EffectiveConfig, revision: u64) -> ProblemFinding {
    let cause = "paths or users from the API were handed over to a file that had them too; the present file \
                 lacks them";
    let remedy = format!(
        "`weft config rollback {revision}` brings them back; otherwise any change of the file or the settings ends this entry"
    );
    ProblemFinding::new(ProblemCode::FileReverted, SubjectKind::File, file_name(config), cause, remedy)
}

/// Warns while an open cluster still lacks a node that was absent at its formation. That node's file may have the users.
pub(super) fn absent_file(config: &EffectiveConfig, members: usize) -> Option<ProblemFinding> {
    let expected = config.config.cluster.bootstrap.as_ref()?.expect;
    let is_exposed =
        members < expected && lacks_a_file(config) && config.config.auth.is_open_by_default_or_wider(Action::Publish);
    let cause = "the cluster has formed without the file of an absent node, and publishing needs no login";
    let remedy = "if that file has the users, start its node before any other change, or run `weft config import FILE`";
    is_exposed.then(|| {
        ProblemFinding::new(ProblemCode::UsersNotApplied, SubjectKind::Setting, "authInternalUsers", cause, remedy)
    })
}

/// The finding of a reload that has changed nothing. `file` is the configuration file, if there is one.
pub(in crate::app) fn not_loaded(file: Option<&Path>, cause: &str, remedy: &str) -> ProblemFinding {
    let cause = format!("{cause}, so the node keeps its earlier settings");
    ProblemFinding::new(ProblemCode::FileNotLoaded, SubjectKind::File, name_of(file), cause, remedy)
}

/// The keys that the file sets, and for which the cluster has other values. It is normal for a cluster to have more.
fn unapplied_settings(config: &EffectiveConfig, is_edge: bool) -> Option<ProblemFinding> {
    let mut keys = Vec::new();
    for difference in config.file_differs() {
        // A file without `paths` has this entry without saying so.
        let is_implicit = difference.key == "paths.all_others";
        if difference.to.is_some() && !is_implicit && !is_access_key(&difference.key) {
            keys.push(format!("`{}`", difference.key));
        }
    }
    if keys.is_empty() {
        return None;
    }
    let mut cause = format!("the cluster's configuration overrides the file for {}", some_of(&keys));
    if keys.iter().any(|key| key.ends_with(".record`")) {
        cause += "; it does not record what the file says";
    }
    let remedy = if is_edge {
        "add these paths through a core node"
    } else {
        "`weft config diff` shows the differences; `weft config import FILE` applies the file, and removes what it \
         lacks unless you add `--merge`"
    };
    Some(ProblemFinding::new(ProblemCode::FileDiffers, SubjectKind::File, file_name(config), cause, remedy))
}

fn file_name(config: &EffectiveConfig) -> String {
    name_of(config.local.file.as_deref())
}

fn name_of(file: Option<&Path>) -> String {
    file.map_or_else(|| "the environment and flags".to_owned(), |file| file.display().to_string())
}

pub(super) fn some_of(names: &[String]) -> String {
    match names.len().saturating_sub(NAMED_MAX) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..NAMED_MAX].join(", ")),
    }
}
