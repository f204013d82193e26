//! This node's metrics for Prometheus: MediaMTX's series, and Weft's own.
//!
//! Events are counted where they happen, by the `prometheus` crate. Paths, sessions and links have no registered
//! metrics: a scrape reads their counters, so they cost nothing between scrapes and their series end with them.
//!
//! `request` and `access` handle HTTP. `paths`, `sessions` (with the names in `groups`), `cluster`, `load`, `problems` and
//! `process` each write their part of the `page`, as selected by the `filter`. `edges` adds the series of other nodes.

mod access;
mod cluster;
mod edges;
mod filter;
mod groups;
mod load;
mod page;
mod paths;
mod problems;
mod process;
mod request;
mod sessions;

use std::sync::Arc;
use std::time::SystemTime;

use weft_cluster::membership::Cluster;
use weft_cluster::query::MeteredResponses;
use weft_cluster::relay::Relays;
use weft_config::policy::ConfigPolicy;
use weft_recording::Recording;
use weft_serve::auth::AuthManager;
use weft_serve::pull::SourceRegistry;
use weft_serve::server::{RunningServer, ThreadedServer};
use weft_serve::session::Services;
use weft_serve::session::registry::Collection;

use self::filter::ScrapeFilter;
use self::page::MetricsPage;
pub use self::request::ScrapeHandler;
use crate::problems::ProblemBoard;

/// Serves `/metrics`.
pub type MetricsServer = ThreadedServer<ScrapeHandler>;

/// The data sources of a scrape.
pub struct MetricSources {
    services: Arc<Services>,
    collections: Vec<Collection>,
    cluster: Cluster,
    relays: Option<Relays>,
    auth: Arc<AuthManager>,
    configured: Arc<ConfigPolicy>,
    pulled: SourceRegistry,
    recording: Arc<Recording>,
    problems: Arc<ProblemBoard>,
    metered: MeteredResponses,
    started: SystemTime,
}

impl MetricSources {
    /// Collects the sources, and records the present as the node's start time.
    pub fn new(
        services: &Arc<Services>,
        servers: &[RunningServer],
        (cluster, relays): (&Cluster, Option<Relays>),
        auth: &Arc<AuthManager>,
        configured: Arc<ConfigPolicy>,
        pulled: SourceRegistry,
        (recording, problems): (Arc<Recording>, Arc<ProblemBoard>),
    ) -> Self {
        Self {
            services: services.clone(),
            collections: servers.iter().flat_map(RunningServer::collections).collect(),
            cluster: cluster.clone(),
            relays,
            auth: auth.clone(),
            configured,
            pulled,
            recording,
            problems,
            metered: MeteredResponses::new(edges::METERED_LIFETIME),
            started: SystemTime::now(),
        }
    }

    /// Adds a list that belongs to no server.
    #[must_use]
    pub fn with(mut self, collection: Collection) -> Self {
        self.collections.push(collection);
        self
    }

    async fn write(&self, page: &mut MetricsPage, filter: &ScrapeFilter) {
        let per_session = self.services.config.load().metrics_per_session;
        if filter.wants_own() {
            edges::gather(page, self).await;
        }
        paths::write(page, self, filter).await;
        sessions::write(page, &self.collections, filter, per_session).await;
        if filter.wants_own() {
            cluster::write(page, self).await;
            load::write(page, self);
            problems::write(page, &self.problems);
            process::write(page, self);
            let spent = page.time_spent();
            page.gauge("weft_metrics_render_seconds", "Time that this page took.").value(spent.as_secs_f64());
        }
    }
}
