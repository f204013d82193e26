//! Where the other nodes serve the console, for pages that get no frames. A page offers them when its own node dies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_cluster::task::spawn;

use super::assets::ConsoleAddress;
use super::report::ReportRequest;
use super::{Console, REPORT_INTERVAL};

/// How long the addresses are used if every running node has answered, and if not. A report has all of a node's paths.
const COMPLETE_LIFETIME: Duration = Duration::from_secs(300);
const PARTIAL_LIFETIME: Duration = Duration::from_secs(10);

/// The console of a running node.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct OtherConsole {
    /// The node.
    name: String,
    /// Its address in the cluster.
    address: String,
    /// Whether it is the node that responds.
    #[serde(rename = "isOwn")]
    is_own: bool,
    #[serde(flatten)]
    console: ConsoleAddress,
}

/// The last answer of each node.
#[derive(Default)]
pub(super) struct KnownConsoles {
    addresses: BTreeMap<String, Option<ConsoleAddress>>,
    asked: Option<Instant>,
}

impl Console {
    /// The consoles that are known, including this node's. If that is out of date, the next call knows more.
    pub(in crate::api) fn consoles(self: &Arc<Self>) -> Vec<OtherConsole> {
        let status = self.live.borrow().status.clone();
        let Some(status) = status.filter(|status| status.nodes.len() > 1 && self.backends.others.referral().is_none())
        else {
            return Vec::new();
        };
        let running = || status.nodes.iter().filter(|node| node.state != "down" && node.scope.is_none());
        let mut known = self.consoles.lock();
        known.addresses.insert(status.node.clone(), ConsoleAddress::of(&self.backends.config.in_force().config));
        let is_complete = running().all(|node| known.addresses.contains_key(&node.name));
        let lifetime = if is_complete { COMPLETE_LIFETIME } else { PARTIAL_LIFETIME };
        if known.asked.is_none_or(|asked| asked.elapsed() >= lifetime) {
            known.asked = Some(Instant::now());
            spawn(self.clone().ask_for_consoles());
        }
        let describe = |node: &crate::api::NodeView| {
            let console = known.addresses.get(&node.name)?.clone()?;
            let is_own = node.name == status.node;
            Some(OtherConsole { name: node.name.clone(), address: node.address.clone(), is_own, console })
        };
        running().filter_map(describe).collect()
    }

    async fn ask_for_consoles(self: Arc<Self>) {
        let reports = self.backends.others.ask_unmetered(&ReportRequest::default(), REPORT_INTERVAL).await;
        self.off_thread(|console| {
            for part in reports.parts {
                let address = part.answer.decode().and_then(|report| report.console);
                console.consoles.lock().addresses.insert(part.name, address);
            }
        })
        .await;
    }
}
