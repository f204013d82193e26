//! Finds members whose address has changed, by probing the seed addresses.
//!
//! Member addresses are part of the replicated state, which nodes cannot update while they cannot reach each other.
//! Seed addresses from the configuration or a join token break that deadlock. Certificates identify the nodes that
//! respond.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tracing::{debug, info};
use weft_proto::wire::entry::NodeId;

use super::Shared;
use super::control::acquaint;
use crate::backoff::Backoff;

/// The first probe is early, in case the whole cluster has moved. Probes back off while the same members are missing.
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Probes the seeds whenever members are missing, until the mesh shuts down.
pub(super) async fn follow(shared: Arc<Shared>, seeds: Vec<String>) {
    let mut backoff = Backoff::new(INTERVAL_MIN, INTERVAL_MAX);
    let mut missed = BTreeSet::new();
    loop {
        sleep(backoff.next_delay()).await;
        let missing = shared.table.lock().missing();
        if !missing.is_subset(&missed) {
            backoff.reset();
        }
        if !missing.is_empty() {
            probe(&shared, &seeds, &missing).await;
        }
        missed = missing;
    }
}

async fn probe(shared: &Arc<Shared>, seeds: &[String], missing: &BTreeSet<NodeId>) {
    let cluster = shared.me.read().cluster;
    let asked = seeds.iter().map(|address| async move { (address, acquaint(shared, address).await) });
    for (address, answer) in join_all(asked).await {
        match answer {
            Ok((hello, at)) if hello.cluster == cluster && missing.contains(&hello.node) => {
                if !shared.address_book.of(hello.node).contains(&at) {
                    info!(node = %hello.node, %address, "found a member at a configured peer address");
                }
                shared.met(hello.node, at);
            }
            Ok(_) => {}
            Err(refusal) => debug!(%address, %refusal, "no member found at a configured peer address"),
        }
    }
}
