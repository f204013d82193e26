//! Keeps the certificate valid: takes a fresh one from another node, or orders one when it is this node's turn.
//!
//! Taking turns only conserves the authority's rate limits. Concurrent orders are harmless, so no quorum is needed.

use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};
use weft_base::clock::rfc3339;
use weft_cluster::Backoff;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_config::acme::AcmeConfig;

use super::certificate::{CertificateSpec, IssuedCertificate};
use super::client::AuthorityClient;
use super::peers::{self, CertificateReport, RenewalPhase};
use super::rate_limit::OrderHistory;
use super::{AcmeError, AcmeState, order};

/// The wall clock may be set, or the machine suspended, during a longer sleep.
const SLEEP_MAX: Duration = Duration::from_secs(600);

/// How often the other nodes are asked while a certificate is due.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long an order waits for silent nodes, which may be starting and have the certificate.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// An order usually takes seconds.
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);

/// Updating the contact address takes three requests.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(30);

/// This node's pause after any failure grows fivefold between these. `rate_limit` adds pauses for the whole cluster.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(3600);

/// Runs until it is aborted.
pub(super) async fn run(state: Rc<AcmeState>, config: AcmeConfig, cluster: Cluster) {
    let spec = CertificateSpec::of(&config);
    let mut contact_due = Instant::now();
    loop {
        state.set_phase(&config, RenewalPhase::Waiting);
        let due_in = || state.issued_for(&spec).and_then(|issued| issued.due_in(SystemTime::now()));
        if due_in().is_some()
            && contact_due <= Instant::now()
            && let Err(error) =
                timeout(CONTACT_TIMEOUT, state.update_contact(&config)).await.unwrap_or(Err(AcmeError::Timeout))
        {
            warn!(retry_in = ?RETRY_MAX, "cannot send the new `acmeEmail` to the authority: {error}");
            contact_due = Instant::now() + RETRY_MAX;
        }
        match due_in() {
            Some(left) => sleep(left.min(SLEEP_MAX)).await,
            None => renew(&state, &config, &cluster).await,
        }
    }
}

/// Returns when a fresh certificate is in use.
async fn renew(state: &AcmeState, config: &AcmeConfig, cluster: &Cluster) {
    let (began, began_millis) = (Instant::now(), unix_millis());
    let mut retry_at = began;
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX).with_factor(5);
    let mut was_limited = false;
    loop {
        // While the cluster is forming, this node may not know all members.
        let knows_all = cluster.status().await.is_some_and(|status| !status.is_settling(cluster.id()));
        let (reports, have_answered) = peers::reports(cluster, CertificateSpec::of(config)).await;
        let history = learn_from_peers(state, config, &reports).await;
        let offered = reports.iter().filter_map(|(_, report)| report.issued.as_ref());
        // While the authority is down, even a certificate that is due for renewal is better than none.
        let own = state.issued_for(&CertificateSpec::of(config)).and_then(|own| own.expires());
        if let Some(better) = offered.max_by_key(|issued| issued.expires()).filter(|issued| issued.expires() > own)
            && adopt(state, better.clone(), "another node").await.is_ok()
        {
            return;
        }
        let limited_for = history.wait(began_millis, unix_millis());
        if let Some(retry_in) = limited_for.filter(|_| !was_limited) {
            warn!(?retry_in, "the next ACME order is postponed to stay within the authority's rate limits");
        }
        was_limited = limited_for.is_some();
        // Rate limits apply to all nodes, so this node keeps its turn and only one orders when the limit ends.
        let has_paused = retry_at <= Instant::now();
        state.set_phase(config, if has_paused { RenewalPhase::Waiting } else { RenewalPhase::BackingOff });
        let is_turn = !reports.iter().any(|(node, report)| goes_first(*node, report.phase, cluster.id()));
        if has_paused && !was_limited && is_turn && ((knows_all && have_answered) || began.elapsed() > SILENCE_MAX) {
            state.set_phase(config, RenewalPhase::Ordering);
            let Err(error) = order_and_adopt(state, config, cluster).await else { return };
            let limited_for = state.history_of(&history.spec).wait(began_millis, unix_millis());
            let pause = backoff.next_delay();
            let retry_in = pause.max(limited_for.unwrap_or_default());
            error!(?retry_in, expires = own.map(rfc3339), "cannot obtain the ACME certificate: {error}");
            retry_at = Instant::now() + pause;
            was_limited = true;
            state.set_phase(config, RenewalPhase::BackingOff);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Takes over the other nodes' account and failures, and returns the merged history.
async fn learn_from_peers(
    state: &AcmeState,
    config: &AcmeConfig,
    reports: &[(NodeId, CertificateReport)],
) -> OrderHistory {
    state.adopt_account(config, reports.iter().filter_map(|(_, report)| report.account_for(config)).collect()).await;
    let merge = |history: &mut OrderHistory| {
        history.prune(unix_millis());
        for (_, report) in reports {
            history.merge(&report.history, unix_millis());
        }
    };
    state.update_history(config, merge).await
}

fn unix_millis() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

/// Whether another node orders first: it has already started, or it is ready and has a lower id.
fn goes_first(other: NodeId, phase: Option<RenewalPhase>, this: NodeId) -> bool {
    match phase {
        Some(RenewalPhase::Ordering) => true,
        Some(RenewalPhase::Waiting) => other < this,
        Some(RenewalPhase::BackingOff) | None => false,
    }
}

async fn order_and_adopt(state: &AcmeState, config: &AcmeConfig, cluster: &Cluster) -> Result<(), AcmeError> {
    info!(domains = config.domains.join(", "), directory = config.directory, "ordering an ACME certificate");
    let client = AuthorityClient::new(config)?;
    let mut is_placed = false;
    let attempt = async {
        let order = order::place(state, config, &client).await?;
        is_placed = true;
        adopt(state, order::complete(order, state, config, cluster).await?, "the authority").await
    };
    let Err(error) = timeout(ORDER_TIMEOUT, attempt).await.unwrap_or(Err(AcmeError::Timeout)) else { return Ok(()) };
    let record = |history: &mut OrderHistory| {
        // Requests that never reached the authority do not count against its limits, so retry sooner.
        if is_placed {
            history.record_failure(unix_millis());
        }
        if let Some(pause) = client.retry_after() {
            history.record_retry_after(pause, unix_millis());
        }
    };
    state.update_history(config, record).await;
    Err(error)
}

/// Serves and stores a certificate. If it is already due, it is used but an error is returned, to prevent an immediate
/// new order.
async fn adopt(state: &AcmeState, issued: IssuedCertificate, from: &str) -> Result<(), AcmeError> {
    state.install(issued.clone())?;
    let _ = state.store.certificate.save_in_background(&issued).await;
    info!(expires = issued.expires().map(rfc3339), "ACME certificate received from {from}");
    issued.due_in(SystemTime::now()).map(drop).ok_or(AcmeError::AlreadyDue)
}

#[cfg(test)]
mod tests {
    use super::RenewalPhase::{BackingOff, Ordering, Waiting};
    use super::*;

    #[test]
    fn lowest_ready_node_orders() {
        let phases = [Some(Ordering), Some(Waiting), Some(BackingOff), None];
        assert_eq!(phases.map(|phase| goes_first(NodeId(1), phase, NodeId(2))), [true, true, false, false]);
        assert_eq!(phases.map(|phase| goes_first(NodeId(3), phase, NodeId(2))), [true, false, false, false]);
    }
}
