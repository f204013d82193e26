//! Keeps the certificate valid: takes a fresh one from another node, or orders one when it is this node's turn.
//!
//! Turns only spare the authority's rate limits. Two orders at once do no harm, so they need no quorum.

use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use tokio::time::{sleep, timeout};
use tracing::{error, info};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;

use super::certificate::{CertificateSpec, IssuedCertificate};
use super::peers::{self, RenewalPhase};
use super::{AcmeError, AcmeState, order, store};
use crate::clock::rfc3339;
use crate::config::acme::AcmeConfig;

/// The wall clock may be set, or the machine suspended, during a longer sleep.
const SLEEP_MAX: Duration = Duration::from_secs(600);

/// How often the other nodes are asked while a certificate is due.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// How long an order waits for silent nodes, which may be starting and have the certificate.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// An order usually takes seconds.
const ORDER_WITHIN: Duration = Duration::from_secs(300);

/// The pause after a failure grows fivefold between these, for authorities limit failed validations by the hour.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(3600);

/// Runs until it is aborted.
pub(super) async fn run(state: Rc<AcmeState>, config: AcmeConfig, cluster: Cluster) {
    let spec = CertificateSpec::of(&config);
    loop {
        state.set_phase(&config, RenewalPhase::Waiting);
        match state.issued_for(&spec).and_then(|issued| issued.due_in(SystemTime::now())) {
            Some(left) => sleep(left.min(SLEEP_MAX)).await,
            None => renew(&state, &config, &cluster).await,
        }
    }
}

/// Returns when a fresh certificate is in use.
async fn renew(state: &AcmeState, config: &AcmeConfig, cluster: &Cluster) {
    let began = Instant::now();
    let (mut retry_at, mut pause) = (began, RETRY_MIN);
    loop {
        let may_order = retry_at <= Instant::now();
        state.set_phase(config, if may_order { RenewalPhase::Waiting } else { RenewalPhase::BackingOff });
        // While a cluster forms, those that this node knows are not all.
        let knows_all = cluster.status().await.is_some_and(|status| !status.is_settling(cluster.id()));
        let (reports, have_answered) = peers::reports(cluster, CertificateSpec::of(config)).await;
        let offered = reports.iter().filter_map(|(_, report)| report.issued.as_ref());
        // Even one that is due is better than none while the authority is down.
        let own = state.issued_for(&CertificateSpec::of(config)).and_then(|own| own.expires());
        if let Some(better) = offered.max_by_key(|issued| issued.expires()).filter(|issued| issued.expires() > own)
            && adopt(state, better.clone(), "another node").await.is_ok()
        {
            return;
        }
        let is_turn = !reports.iter().any(|(node, report)| goes_first(*node, report.phase, cluster.id()));
        if may_order && is_turn && ((knows_all && have_answered) || began.elapsed() > SILENCE_MAX) {
            state.set_phase(config, RenewalPhase::Ordering);
            let Err(error) = order_and_adopt(state, config, cluster).await else { return };
            error!(retry_in = ?pause, expires = own.map(rfc3339), "cannot obtain the ACME certificate: {error}");
            (retry_at, pause) = (Instant::now() + pause, RETRY_MAX.min(pause * 5));
        }
        sleep(ASK_INTERVAL).await;
    }
}

/// Whether another node orders instead of this one: it has begun, or it is able to and has the lower id.
fn goes_first(other: NodeId, phase: Option<RenewalPhase>, this: NodeId) -> bool {
    match phase {
        Some(RenewalPhase::Ordering) => true,
        Some(RenewalPhase::Waiting) => other < this,
        Some(RenewalPhase::BackingOff) | None => false,
    }
}

async fn order_and_adopt(state: &AcmeState, config: &AcmeConfig, cluster: &Cluster) -> Result<(), AcmeError> {
    info!(domains = config.domains.join(", "), directory = config.directory, "ordering an ACME certificate");
    let issued =
        timeout(ORDER_WITHIN, order::order(state, config, cluster)).await.map_err(|_| AcmeError::Timeout)??;
    adopt(state, issued, "the authority").await
}

/// Serves and stores a certificate. One that is due is used too, but is an error, so that no order follows at once.
async fn adopt(state: &AcmeState, issued: IssuedCertificate, from: &str) -> Result<(), AcmeError> {
    state.install(issued.clone())?;
    state.store.write(store::CERTIFICATE, &issued).await;
    info!(expires = issued.expires().map(rfc3339), "ACME certificate received from {from}");
    issued.due_in(SystemTime::now()).map(drop).ok_or(AcmeError::AlreadyDue)
}

#[cfg(test)]
mod tests {
    use super::RenewalPhase::{BackingOff, Ordering, Waiting};
    use super::*;

    #[test]
    fn the_lowest_node_that_is_able_orders() {
        let phases = [Some(Ordering), Some(Waiting), Some(BackingOff), None];
        assert_eq!(phases.map(|phase| goes_first(NodeId(1), phase, NodeId(2))), [true, true, false, false]);
        assert_eq!(phases.map(|phase| goes_first(NodeId(3), phase, NodeId(2))), [true, false, false, false]);
    }
}
