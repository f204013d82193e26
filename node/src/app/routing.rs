//! Implements the backend of `/cluster/route` and `/cluster/rebalance`.

use std::sync::Arc;

use futures_util::FutureExt;
use weft_admin::api::{BalanceSource, ClusterError, ClusterFuture, LoadView, RebalanceView, RouteView};
use weft_cluster::membership::{Cluster, RouteScope, ViewerRoute};
use weft_config::policy::ConfigPolicy;
use weft_config::section::viewer_urls;
use weft_proto::id::PathName;
use weft_serve::http::authority;

use super::moves::SourceMoves;
use super::sites;

/// Chooses nodes for viewers, and passes requests for rebalancing on.
pub(super) struct BalanceApi {
    cluster: Cluster,
    policy: Arc<ConfigPolicy>,
    moves: Arc<SourceMoves>,
}

impl BalanceApi {
    pub(super) const fn new(cluster: Cluster, policy: Arc<ConfigPolicy>, moves: Arc<SourceMoves>) -> Self {
        Self { cluster, policy, moves }
    }

    /// Explains why no node was found.
    fn no_route(&self) -> ClusterError {
        if self.cluster.state().read().members().iter().all(|(_, member)| member.facts.public_host.is_empty()) {
            return ClusterError::Conflict(
                "no node has a `cluster.publicHost`: set it on the nodes for viewers".into(),
            );
        }
        ClusterError::Unavailable(
            "no node can take a viewer: all with a `cluster.publicHost` are full, draining or down".into(),
        )
    }
}

impl BalanceSource for BalanceApi {
    fn route(&self, path: &PathName, zone: Option<&str>) -> Result<RouteView, ClusterError> {
        if self.policy.config.load().path(path).is_none_or(|(_, config)| config.is_disabled) {
            return Err(ClusterError::NotFound(format!("{path}: the path is not configured, or is disabled")));
        }
        let within = |scope| self.cluster.route_viewer(path, scope, |load| !load.ports.is_empty());
        let route = zone.and_then(|zone| within(RouteScope::Zone(zone))).or_else(|| within(RouteScope::Core));
        let ViewerRoute { name, host, carries_path, load } = route.ok_or_else(|| self.no_route())?;
        let urls = viewer_urls().filter_map(|url| {
            let listener = load.ports.iter().find(|listener| listener.name == url.name)?;
            let (scheme, tls) = (url.scheme, if listener.is_encrypted { "s" } else { "" });
            let target = url.target.replace("{path}", path.as_str());
            Some((url.name.to_owned(), format!("{scheme}{tls}://{}{target}", authority(&host, listener.port))))
        });
        Ok(RouteView { node: name, urls: urls.collect(), host, carries_path, load: LoadView::of(&load) })
    }

    fn rebalance(&self, starts: bool) -> ClusterFuture<'_, RebalanceView> {
        async move {
            if let Some(referral) = sites::referral(&self.cluster) {
                return Err(ClusterError::Conflict(referral));
            }
            self.moves.rebalance(starts).await
        }
        .boxed()
    }
}
