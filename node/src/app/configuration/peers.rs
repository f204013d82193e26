//! Asks other core nodes about what only they have: their files, variables and keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use weft_admin::api::ConfigSource as _;
use weft_cluster::membership::has_rotated_keys;
use weft_cluster::ownership::NodeId;

use super::ConfigManager;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Releases before 0.5.0 answer only the first.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::app) enum ConfigQuery {
    /// For a new cluster's choice of files.
    DescribeFile,
    /// For an import.
    SuppliedSettings,
    /// For a backup.
    HasRotatedKeys,
}

impl ConfigManager {
    pub(in crate::app) async fn answer(self: Arc<Self>, query: ConfigQuery) -> Option<Vec<u8>> {
        let config = self.in_force();
        let answer = match query {
            ConfigQuery::DescribeFile => serde_json::to_vec(&self.offer(&config).await),
            ConfigQuery::SuppliedSettings => serde_json::to_vec(&config.local.supplied),
            ConfigQuery::HasRotatedKeys => serde_json::to_vec(&has_rotated_keys(&config.config.data_dir)),
        };
        answer.ok()
    }

    /// The answers of those `nodes` that give one in time.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        nodes: BTreeSet<NodeId>,
        query: &ConfigQuery,
    ) -> BTreeMap<NodeId, T> {
        let question = serde_json::to_vec(query).unwrap_or_default();
        let questions = nodes.into_iter().map(|node| (node, question.clone())).collect();
        let responses = self.cluster.query_client().query_each(questions, QUERY_TIMEOUT).await;
        let parts = responses.parts.iter();
        parts.filter_map(|part| Some((part.node, serde_json::from_slice(&part.answer).ok()?))).collect()
    }

    /// Asks all other core nodes, if this is one.
    pub(super) async fn ask_cores<T: DeserializeOwned>(&self, query: &ConfigQuery) -> Vec<T> {
        let others = {
            let state = self.cluster.state().read();
            let cores = state.members().iter().map(|(node, _)| node).filter(|node| state.is_core(*node));
            cores.filter(|node| *node != self.cluster.id() && !self.cluster.is_edge()).collect()
        };
        self.ask(others, query).await.into_values().collect()
    }
}
