//! Looking for members that are not where they were: at the addresses that an operator has named, whoever is there.
//!
//! What is agreed says where members are, and it cannot be corrected by nodes that do not find each other. Addresses of the
//! configuration, or of a token, can. Certificates say who answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tracing::{debug, info};
use weft_proto::wire::entry::NodeId;

use super::Shared;
use super::control::acquaint;

/// The first look comes soon, for a cluster that has moved as a whole. A member that stays away is looked for less often.
const FIRST: Duration = Duration::from_millis(500);
const LAST: Duration = Duration::from_secs(30);

/// Looks there for as long as members are missing, until the mesh ends.
pub(super) async fn follow(shared: Arc<Shared>, seeds: Vec<String>) {
    let (mut wait, mut missed) = (FIRST, BTreeSet::new());
    loop {
        sleep(wait).await;
        let missing = shared.table.lock().missing();
        wait = if missing.is_subset(&missed) { (wait * 2).min(LAST) } else { FIRST };
        if !missing.is_empty() {
            look(&shared, &seeds, &missing).await;
        }
        missed = missing;
    }
}

async fn look(shared: &Arc<Shared>, seeds: &[String], missing: &BTreeSet<NodeId>) {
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
