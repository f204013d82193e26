//! Creates a cluster's first revision from the files of its nodes.
//!
//! Each node asks the others for a summary of their files, and all rank them alike. The node whose settings win imports
//! them, together with the winning access keys. A node that was a cluster before the others came imports its own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracing::{debug, info, warn};
use weft_admin::api::{ConfigError, ConfigSource, WriteRequest};
use weft_cluster::membership::MemberStatus;
use weft_cluster::ownership::{NodeId, State};
use weft_config::formation::FileSummary;
use weft_config::{Document, Edit, EffectiveConfig, Formation, LoadedConfig, Mode};

use super::ConfigManager;
use super::peers::DescribeFile;
use super::stored::{self, stored_config};

/// How often to check which node should import, until one has.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How long a cluster with a quorum waits for a node that has died during the formation.
const ABSENCE_MAX: Duration = Duration::from_secs(15);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FormationOffer {
    is_sole_founder: bool,
    /// `None` on a witness, whose file has no media settings.
    file: Option<FileSummary>,
}

type FormationOffers = BTreeMap<NodeId, FormationOffer>;

/// Takes part in choosing the cluster's first configuration, and returns once there is one.
pub(in crate::app) async fn import(manager: Arc<ConfigManager>) {
    if !manager.is_whole() || !manager.cluster.is_core() {
        return;
    }
    let mut quorum_since = None;
    while manager.in_force().document.whole.is_none() {
        if let Some(status) = manager.cluster.status().await
            && status.quorum
        {
            let is_overdue = quorum_since.get_or_insert_with(Instant::now).elapsed() >= ABSENCE_MAX;
            manager.import_if_chosen(&status, is_overdue).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    while has_missed_formation(&manager.in_force()) {
        manager.import_late().await;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Whether this node's restrictions have lost only because it was absent, and nothing has changed since.
fn has_missed_formation(config: &EffectiveConfig) -> bool {
    config.config.mode != Mode::Witness && !config.withheld.is_empty() && lacks_a_file(config)
}

/// Whether a node was absent when the cluster chose its files, and nothing has changed since.
pub(in crate::app) fn lacks_a_file(config: &EffectiveConfig) -> bool {
    config.document.write.formation() == Some(Formation::Incomplete)
}

/// Whether a state has no settings that the node's file could not supply again.
pub(in crate::app) fn has_only_file(state: &State, loaded: &LoadedConfig) -> bool {
    let Some(stored) = stored_config(state, loaded) else { return false };
    let is_imported = stored.document.write.formation().is_some() && stored::history(state)().len() == 1;
    stored.settings_revision == 0 || is_imported && (stored.shared.is_default() || stored.shared == stored.local.shared)
}

impl ConfigManager {
    pub(super) async fn offer(&self, config: &EffectiveConfig) -> FormationOffer {
        let file = (config.config.mode != Mode::Witness).then(|| FileSummary::of(&self.node, config));
        FormationOffer { is_sole_founder: self.cluster.is_sole_founder().await, file }
    }

    async fn import_if_chosen(&self, status: &MemberStatus, is_overdue: bool) {
        let config = self.in_force();
        let own = self.offer(&config).await;
        if own.file.is_none() || config.document.whole.is_some() {
            return;
        }
        if own.is_sole_founder {
            return self.import_first(&config, None, Formation::Complete).await;
        }

        let me = self.cluster.id();
        let mut nodes = status.raft_status.voters.clone();
        nodes.extend(status.nodes.iter().filter(|node| node.is_core()).map(|node| node.id));
        nodes.remove(&me);
        let expected = config.config.cluster.bootstrap.as_ref().map_or(0, |it| it.expect).max(nodes.len() + 1);
        let mut offers: FormationOffers = self.ask(nodes, &DescribeFile).await;
        offers.insert(me, own);
        if (offers.len() >= expected || is_overdue)
            && let Some(access) = access_for(me, &offers)
        {
            let formation = if offers.len() < expected { Formation::Incomplete } else { Formation::Complete };
            self.import_first(&config, Some(access), formation).await;
        }
    }

    /// Imports this node's access keys, and its other settings if they would have won.
    async fn import_late(&self) {
        let current = self.in_force();
        let alone = EffectiveConfig::of(current.local.clone(), current.revision, Document::default());
        let own = FileSummary::of(&self.node, &alone);
        let imported = FileSummary::of(&current.document.write.node, &current);
        let winner = if own.settings_rank() < imported.settings_rank() { &alone } else { &*current };
        self.import_first(winner, Some(&own), Formation::Complete).await;
    }

    /// Imports this node's settings, with the keys of `access` if they fit.
    async fn import_first(&self, config: &EffectiveConfig, access: Option<&FileSummary>, formation: Formation) {
        let file = config.local.file.as_ref();
        let name = file.map_or_else(|| "the defaults".to_owned(), |file| file.display().to_string());
        let write = |name: &str, settings| {
            let request = WriteRequest {
                expected: Some(config.revision),
                is_privileged: true,
                formation: Some(formation),
                ..WriteRequest::default()
            };
            self.write(Edit::Import(format!("{name}{}", formation.remark()), settings), request)
        };
        let mut settings = config.shared.clone();
        let mut origin = name.clone();
        if let Some(access) = access {
            access.apply_access(&mut settings);
            if settings.global != config.shared.global {
                origin += &format!(" with the access keys of node {}", access.node);
            }
        }
        let mut written = write(&origin, settings).await;
        if let Err(ConfigError::Edit(error)) = &written
            && origin != name
        {
            warn!("cannot use {origin}: {error}");
            origin = name;
            written = write(&origin, config.shared.clone()).await;
        }
        match written {
            Ok(written) => info!(revision = written.revision, "cluster configuration imported from {origin}"),
            Err(error) => debug!(%error, "the configuration could not be imported"),
        }
    }
}

/// If the settings of node `me` win, returns the file whose access keys go with them.
fn access_for(me: NodeId, offers: &FormationOffers) -> Option<&FileSummary> {
    if offers.values().any(|offer| offer.is_sole_founder && offer.file.is_some()) {
        return None;
    }
    let files = offers.iter().filter_map(|(node, offer)| Some((*node, offer.file.as_ref()?)));
    let (importer, _) = files.clone().min_by_key(|&(_, file)| file.settings_rank())?;
    let (_, access) = files.min_by_key(|&(_, file)| file.access_rank())?;
    (importer == me).then_some(access)
}
