//! Applies committed revisions in the node's main loop: atomically, and touching only what has changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;
use tracing::{error, info, warn};
use weft_cluster::membership::Cluster;
use weft_cluster::task::spawn_blocking;
use weft_cluster::trace::Trace;
use weft_config::{Document, EffectiveConfig, LoadedConfig, LocalConfig, Problem};

use super::stored::StoredRevision;
use crate::app::Node;

/// Returns the configuration at startup: the latest known revision on top of the loaded file.
pub(in crate::app) fn begin(
    loaded: &LoadedConfig,
    cluster: &Cluster,
    agreed_tx: &watch::Sender<u64>,
) -> EffectiveConfig {
    let agreed = StoredRevision::after(&cluster.state().read(), 0);
    let newest = agreed.as_ref().map_or(0, |stored| stored.number);
    // The observer has not seen a revision that was loaded from a snapshot.
    agreed_tx.send_if_modified(|known| std::mem::replace(known, (*known).max(newest)) < newest);
    let unstored = |document| EffectiveConfig::of(Arc::new(LocalConfig::of(loaded)), 0, document);
    let effective = match agreed {
        Some(stored) => stored.over(loaded).unwrap_or_else(|| {
            // Use revision 0, so that no change is based on the unreadable revision.
            error!(
                revision = newest,
                "cannot read the stored configuration, so no client is admitted: upgrade this node"
            );
            unstored(Document::closed())
        }),
        None => unstored(Document::default()),
    };
    let is_new = |warning: &&Problem| !loaded.warnings.iter().any(|known| known.message == warning.message);
    effective.warnings.iter().filter(is_new).for_each(|warning| warn!("{warning}"));
    effective
}

/// Names the keys in which the configuration is not what the file says.
pub(in crate::app) fn report_overrides(effective: &EffectiveConfig) {
    let keys: Vec<_> = effective.overridden().iter().map(|key| key.place.to_string()).collect();
    if !keys.is_empty() {
        info!(
            revision = effective.settings_revision,
            count = keys.len(),
            "changes made through the API override the configuration file for {}; `weft config rollback 0` ends them",
            keys[..keys.len().min(LOGGED_MAX)].join(", ")
        );
    }
}

impl Node {
    /// Combines the current revision with a newly loaded file.
    pub(in crate::app) fn over(&self, loaded: &LoadedConfig) -> EffectiveConfig {
        let EffectiveConfig { revision, document, .. } = &self.effective;
        let mut effective = EffectiveConfig::of(Arc::new(LocalConfig::of(loaded)), *revision, document.clone());
        effective.settings_revision = self.effective.settings_revision;
        self.newcomer.restrict(&mut effective);
        effective
    }

    /// Applies the latest revision, unless it is already in effect.
    pub(in crate::app) async fn follow(&mut self) {
        let newer = StoredRevision::after(&self.cluster.state().read(), self.effective.revision);
        let Some(newer) = newer else { return };
        let (revision, known) = (newer.number, self.effective.clone());
        let span = Trace::Configuration(revision).span("apply configuration");
        let made = spawn_blocking(move || newer.following(&known));
        match made.await {
            Ok(Some(effective)) => self.apply_committed(effective),
            Ok(None) => error!(revision, "cannot read the configuration revision: keeping the previous one"),
            Err(error) => error!(revision, "configuration revision not applied: {error}"),
        }
        if self.effective.revision < revision {
            span.fail("not applied: see the log");
        }
    }

    fn apply_committed(&mut self, effective: EffectiveConfig) {
        let write = effective.document.write.clone();
        let had_none = self.effective.document.whole.is_none() && effective.document.whole.is_some();

        if effective.settings_revision == self.effective.settings_revision {
            info!("applying a change of links, logins or other records");
        } else {
            info!(
                revision = effective.settings_revision,
                by = write.node,
                user = write.user,
                what = write.what,
                changed = write.changed[..write.changed.len().min(LOGGED_MAX)].join(", "),
                "applying configuration revision"
            );
        }
        let known = &self.effective.config.auth.ignored_paths;
        effective
            .config
            .auth
            .ignored_paths
            .iter()
            .filter(|it| !known.contains(it))
            .for_each(|(_, warning)| warn!("{warning}"));
        if self.effective.config.protocol_keys != effective.config.protocol_keys {
            match self.prepare(&effective.config) {
                Ok(prepared) => self.commit(&effective.config, prepared),
                Err(failure) => error!("the protocol servers keep their previous settings: {failure}"),
            }
        }
        self.activate(effective);
        if had_none {
            self.report_file();
        }
    }

    /// Logs how the node's file differs from the cluster's configuration, since the file is not applied automatically.
    pub(in crate::app) fn report_file(&self) {
        let differs = self.effective.file_differs();
        if differs.is_empty() {
            return;
        }
        let file = self.effective.local.file.as_ref();
        let file =
            file.map_or_else(|| "this node's startup configuration".to_owned(), |file| file.display().to_string());
        let cluster_paths = self.effective.shared.paths.keys();
        let unlisted: BTreeSet<_> =
            cluster_paths.filter(|name| !self.effective.local.shared.paths.contains_key(*name)).collect();
        let is_of_unlisted = |key: &str| {
            let rest = key.strip_prefix("paths.").unwrap_or_default();
            [rest, rest.rsplit_once('.').unwrap_or_default().0].iter().any(|name| unlisted.contains(&name.to_string()))
        };
        let removal = format!("removes {} {}", unlisted.len(), if unlisted.len() == 1 { "path" } else { "paths" });
        let keys: Vec<_> = differs.iter().map(|one| one.key.as_str()).filter(|key| !is_of_unlisted(key)).collect();
        let (revision, count) = (self.effective.settings_revision, differs.len());
        if keys.is_empty() {
            // Normal where a backend adds paths through the API.
            return info!(revision, "the cluster has paths that {file} does not list; importing that file {removal}");
        }
        let caution =
            if unlisted.is_empty() { String::new() } else { format!(", and {removal} that it does not list") };
        warn!(
            revision,
            count,
            "{file} differs from the configuration of the cluster in {} and is not applied; `weft config import` \
             applies it{caution}",
            keys[..keys.len().min(LOGGED_MAX)].join(", ")
        );
    }
}

/// Maximum number of keys in one log line.
const LOGGED_MAX: usize = 20;
