//! This node's metrics for Prometheus: MediaMTX's series, and Weft's own.
//!
//! Events are counted where they happen, by the `prometheus` crate. Paths, sessions and links have no registered metrics: a scrape reads
//! their counters, so they cost nothing between scrapes and their series end with them.
//!
//! `server` and `access` answer HTTP. `paths`, `sessions` (with the names in `groups`), `cluster` and `process` each write their part of
//! the `page`, as far as the `filter` asks for it.

mod access;
mod cluster;
mod filter;
mod groups;
mod page;
mod paths;
mod process;
mod server;
mod sessions;

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use weft_cluster::membership::Cluster;
use weft_cluster::relay::Relays;
use weft_proto::id::PathName;

use self::filter::ScrapeFilter;
use self::page::MetricsPage;
pub use self::server::MetricsServer;
use crate::auth::AuthManager;
use crate::server::RunningServer;
use crate::session::Services;
use crate::session::record::Collection;

/// Knows the paths that have series even while nobody uses them.
pub trait ConfiguredPaths: Send + Sync {
    /// Their names.
    fn names(&self) -> Arc<[PathName]>;
}

/// What a scrape reads.
pub struct MetricSources {
    services: Arc<Services>,
    collections: Vec<Collection>,
    cluster: Cluster,
    relays: Option<Relays>,
    auth: Arc<AuthManager>,
    configured: Arc<dyn ConfiguredPaths>,
    started: SystemTime,
}

impl MetricSources {
    /// Of a node that starts now.
    pub fn new(
        services: &Arc<Services>,
        servers: &[RunningServer],
        cluster: &Cluster,
        relays: Option<Relays>,
        auth: &Arc<AuthManager>,
        configured: Arc<dyn ConfiguredPaths>,
    ) -> Self {
        Self {
            services: services.clone(),
            collections: servers.iter().flat_map(RunningServer::collections).collect(),
            cluster: cluster.clone(),
            relays,
            auth: auth.clone(),
            configured,
            started: SystemTime::now(),
        }
    }

    async fn render(&self, filter: &ScrapeFilter) -> MetricsPage {
        let (begun, mut page) = (Instant::now(), MetricsPage::default());
        paths::write(&mut page, self, filter);
        sessions::write(&mut page, &self.collections, filter, self.services.config.load().metrics_per_session);
        if filter.wants_own() {
            cluster::write(&mut page, self).await;
            process::write(&mut page, self);
            page.gauge("weft_metrics_render_seconds", "Time that this page took.").value(begun.elapsed().as_secs_f64());
        }
        page
    }
}
