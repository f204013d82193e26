//! Decides whether this node has the capacity for a new viewer, and where to redirect one if not.
//!
//! The decision needs no credentials and makes no request, so protocols take it before they authenticate a client.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;
use tracing::debug;
use weft_cluster::SubscribeError;
use weft_cluster::membership::{Cluster, RouteScope};
use weft_proto::id::PathName;
use weft_proto::wire::load::{LoadReport, ViewerPort};

use super::Services;
use super::audience_limit::AudienceLimit;
use crate::io::worker::Worker;
use crate::io::worker::delay::WorkerDelay;

/// The query parameter that marks a redirected request, which is never redirected again.
const MARK: &str = "weftRedirect=1";

/// A node without a configured capacity is full while a worker's delay is this long.
const DELAY_MAX: Duration = Duration::from_millis(100);

/// Readers skip when they are 500 ms behind, which the longest waits reach from this average on.
const SKIPPING_DELAY: Duration = Duration::from_millis(250);

/// The delay limits only this many viewers or more. With fewer, they are not its cause, and refusing one would not help.
const AUDIENCE_MIN: usize = 100;

/// The pause between two probes of a worker's delay: with an audience, and when only long stalls matter.
const PROBE_INTERVAL: Duration = Duration::from_millis(25);
const IDLE_PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// This node's measured load, and the viewers that it has turned away.
#[derive(Default)]
pub struct NodeCapacity {
    cluster: OnceLock<Cluster>,
    egress_bits_per_second: AtomicU64,
    cpu_permille: AtomicU32,
    workers: RwLock<Vec<Arc<WorkerDelay>>>,
    audience_limit: Mutex<AudienceLimit>,
    /// Each [`ViewerBooking`] holds a reference.
    bookings: Arc<()>,
    /// The number of viewers redirected to other nodes.
    pub redirected: AtomicU64,
    /// The number of viewers refused.
    pub refused: AtomicU64,
    /// The number of units that readers have skipped while the node was behind.
    pub skipped: AtomicU64,
}

/// A viewer that has not been turned away, and does not count yet. While it exists, others may be redirected for it, but
/// none is refused, because it has not been authenticated.
#[derive(Debug)]
pub struct ViewerBooking {
    _counted: Arc<()>,
}

/// The first request of a viewer whose protocol has redirects.
#[derive(Clone, Copy, Debug)]
pub struct NewViewer<'a> {
    /// The name of the [kind of URL](weft_config::section::ViewerUrl).
    pub url_name: &'static str,
    /// The requested path.
    pub path: &'a PathName,
    /// The request's query.
    pub query: &'a str,
    /// The port that the client used.
    pub port: u16,
    /// Whether it uses TLS.
    pub is_encrypted: bool,
    /// Whether it came through a trusted proxy, which may be its only route to the nodes.
    pub is_proxied: bool,
}

/// Where a viewer should repeat its request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewerRedirect {
    /// The other node's public host.
    pub host: String,
    /// The port there.
    pub port: u16,
    /// The query to send.
    pub query: String,
}

impl NodeCapacity {
    /// Enables redirects to the nodes of this cluster.
    pub fn set_cluster(&self, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
    }

    /// Books a place for a viewer.
    pub fn book(&self) -> ViewerBooking {
        ViewerBooking { _counted: self.bookings.clone() }
    }

    /// The average delay of the slowest worker.
    pub fn worker_delay(&self) -> Duration {
        self.workers.read().iter().map(|worker| worker.get()).max().unwrap_or_default()
    }

    /// Whether a worker is so late that the node itself may make readers skip.
    pub fn is_behind(&self) -> bool {
        self.worker_delay() >= SKIPPING_DELAY
    }

    /// The used share in thousandths of the delay that a worker may have, or of the audience that last caused it.
    fn measured_permille(&self, viewers: u32, booked: u32) -> u32 {
        let of_delay = (self.worker_delay().div_duration_f64(DELAY_MAX) * 1000.0) as u32;
        let limit = self.audience_limit.lock().get(Instant::now());
        of_delay.max(limit.map_or(0, |limit| viewers.saturating_add(booked).saturating_mul(1000) / limit.max(1)))
    }

    /// Records the latest measurements.
    pub fn set_measured(&self, egress_bits_per_second: u64, cpu_permille: u32) {
        self.egress_bits_per_second.store(egress_bits_per_second, Ordering::Relaxed);
        self.cpu_permille.store(cpu_permille, Ordering::Relaxed);
    }
}

impl NewViewer<'_> {
    fn listener<'a>(&self, load: &'a LoadReport) -> Option<&'a ViewerPort> {
        load.ports.iter().find(|port| port.name == self.url_name && port.is_encrypted == self.is_encrypted)
    }

    /// If both nodes listen on the same port, any port mapping in front of this one presumably applies to the other.
    fn port_at(&self, own: Option<&LoadReport>, other: &LoadReport) -> u16 {
        let own = own.and_then(|own| self.listener(own));
        self.listener(other).filter(|other| Some(*other) != own).map_or(self.port, |other| other.port)
    }
}

impl Services {
    /// Measures a worker's delay. Never returns.
    pub async fn measure_worker(self: Arc<Self>, worker: Rc<Worker>) {
        let delay = Arc::<WorkerDelay>::default();
        self.capacity.workers.write().push(delay.clone());
        let after_probe = |average| {
            if !self.has_audience() {
                return IDLE_PROBE_INTERVAL;
            }
            if average >= DELAY_MAX {
                let viewers = u32::try_from(self.fabric.viewers()).unwrap_or(u32::MAX);
                self.capacity.audience_limit.lock().note_behind(Instant::now(), viewers);
            }
            PROBE_INTERVAL
        };
        delay.measure(&worker, after_probe).await;
    }

    /// Whether the node has so many viewers that they may be what limits it.
    pub fn has_audience(&self) -> bool {
        self.fabric.viewers() >= AUDIENCE_MIN
    }

    /// The used share of this node's tightest capacity in thousandths. Without a configured one, it is measured once
    /// the node has an audience.
    pub fn capacity_permille(&self) -> Option<u32> {
        self.permille_with(0)
    }

    fn permille_with(&self, booked: usize) -> Option<u32> {
        let [viewers, booked] = [self.fabric.viewers(), booked].map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        let egress = self.capacity.egress_bits_per_second.load(Ordering::Relaxed);
        let cpu_permille = self.capacity.cpu_permille.load(Ordering::Relaxed);
        let configured = self.config.load().balance.used_permille(viewers.saturating_add(booked), egress, cpu_permille);
        configured.or_else(|| self.has_audience().then(|| self.capacity.measured_permille(viewers, booked)))
    }

    /// Refuses a new viewer if this node is full. Call it again after authentication, because many viewers can pass
    /// the first check together.
    pub fn check_capacity(&self, client: SocketAddr) -> Result<(), SubscribeError> {
        // A hook that records or forwards would not try again. Only a configured capacity applies to it.
        let may_be_hook = || {
            client.ip().to_canonical().is_loopback()
                && self.hooks.has_commands()
                && !self.config.load().balance.has_capacity()
        };
        if !self.is_full() || may_be_hook() {
            return Ok(());
        }
        self.capacity.refused.fetch_add(1, Ordering::Relaxed);
        Err(SubscribeError::NodeFull)
    }

    /// Returns another node for a new viewer, if this one is full or booked up, and the viewer may be redirected.
    pub fn redirect_viewer(&self, viewer: NewViewer<'_>) -> Option<ViewerRedirect> {
        let booked = Arc::strong_count(&self.capacity.bookings) - 1;
        if !self.is_full_with(booked) || viewer.is_proxied || is_redirected(viewer.query) {
            return None;
        }
        let cluster = self.capacity.cluster.get()?;
        let route = cluster.route_viewer(viewer.path, RouteScope::Others, |load| viewer.listener(load).is_some())?;
        self.capacity.redirected.fetch_add(1, Ordering::Relaxed);
        debug!(path = %viewer.path, to = route.name, "viewer redirected: this node is full");
        let port = viewer.port_at(cluster.load_of(cluster.id()).as_deref(), &route.load);
        let separator = if viewer.query.is_empty() { "" } else { "&" };
        Some(ViewerRedirect { host: route.host, port, query: format!("{}{separator}{MARK}", viewer.query) })
    }

    /// Whether new viewers are turned away for lack of capacity.
    pub fn is_full(&self) -> bool {
        self.is_full_with(0)
    }

    /// A draining node turns viewers away by its own rules.
    fn is_full_with(&self, booked: usize) -> bool {
        self.permille_with(booked).is_some_and(|used| used >= 1000) && !self.fabric.is_draining()
    }
}

/// Whether a request follows a redirect from a full node.
pub fn is_redirected(query: &str) -> bool {
    query.split('&').any(|pair| pair == MARK)
}

/// Returns the query as the client first sent it, which a signature may cover.
pub fn without_mark(query: &str) -> Cow<'_, str> {
    if !is_redirected(query) {
        return query.into();
    }
    query.split('&').filter(|pair| *pair != MARK).collect::<Vec<_>>().join("&").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_is_removed() {
        for (marked, first) in [("weftRedirect=1", ""), ("a=1&&b&weftRedirect=1", "a=1&&b"), ("weftRedirect=1&c", "c")]
        {
            assert!(is_redirected(marked) && !is_redirected(first));
            assert_eq!(without_mark(marked), first);
        }
    }

    #[test]
    fn port_mapping_is_kept() {
        let listening = |port, is_encrypted| LoadReport {
            ports: vec![ViewerPort { name: "web".into(), port, is_encrypted }],
            ..LoadReport::default()
        };
        let path = &PathName::new("cam").unwrap();
        let viewer = NewViewer { url_name: "web", path, query: "", port: 443, is_encrypted: true, is_proxied: false };
        let own = listening(8888, true);
        assert_eq!(viewer.port_at(Some(&own), &listening(8888, true)), 443);
        assert_eq!(viewer.port_at(Some(&own), &listening(9888, true)), 9888);
        assert!(viewer.listener(&listening(8888, false)).is_none(), "a redirect must not drop TLS");
    }
}
