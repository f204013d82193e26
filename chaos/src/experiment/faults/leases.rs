//! Network and disk faults. The node applies each as a lease (`/cluster/faults`) and counts the affected operations.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use weft_cluster::limits::FAULT_LEASE_MAX;

use super::{Evidence, Injection, in_parallel};
use crate::experiment::Result;
use crate::experiment::guardian::Undo;
use crate::experiment::schedule::Seeded;
use crate::experiment::schema::{Action, Mode, PacketDirection, Plane, Step, Time};
use crate::experiment::select::choose;
use crate::experiment::target::Node;

/// How long a lease outlives its fault, so that its counter can still be read. If both the tool and the guardian die,
/// the fault overruns by no more than this.
const LEASE_MARGIN: Duration = Duration::from_millis(900);
/// Minimum lease duration. A reset is instantaneous, but its counter takes a moment to update.
const HOLD_MIN: Duration = Duration::from_millis(200);
/// Maximum delay of a reordered packet if the step has no `delay`.
const REORDER_MS: f64 = 20.0;
const QUEUE_BYTES: u64 = 64_000;

/// A node and the peers whose traffic the fault affects.
type LeaseHolder = (Arc<Node>, Vec<String>);

impl Injection<'_> {
    pub(super) fn disturb_network(&self) -> Evidence {
        let peers = self.peers()?;
        let of = |node: &Arc<Node>| (node.clone(), peers.iter().filter(|peer| **peer != node.name).cloned().collect());
        let noun = if self.step.action == Action::Reset { "connections" } else { "packets" };
        self.lease(&self.nodes.iter().map(of).collect::<Vec<_>>(), &network_effects(self.step), noun)
    }

    /// Splits the other nodes into two halves that cannot reach each other. The selected nodes can still reach both.
    pub(super) fn bridge(&self) -> Evidence {
        let others = self.others();
        let (left, right) = others.split_at(others.len() / 2);
        let holders: Vec<LeaseHolder> = left.iter().map(|node| (node.clone(), names(right))).collect();
        self.lease(&holders, &json!({"partition": true}), "packets")
    }

    /// Drops all media between the selected nodes and the others. Control messages still pass.
    pub(super) fn block_relays(&self) -> Evidence {
        let (local, others) = (self.local()?, self.others());
        let towards = |node: &Arc<Node>, peers: &[Arc<Node>]| {
            (node.clone(), peers.iter().map(|peer| local.relay_address(&peer.name)).collect())
        };
        let selected = self.nodes.iter().map(|node| towards(node, &others));
        let holders: Vec<LeaseHolder> = selected.chain(others.iter().map(|node| towards(node, &self.nodes))).collect();
        self.lease(&holders, &json!({"partition": true, "direction": "both"}), "packets")
    }

    pub(super) fn disturb_disks(&self) -> Evidence {
        let effects = json!({
            "plane": "disk",
            "delayMs": millis(self.step.delay.unwrap_or_default().latency),
            "diskFull": self.step.action == Action::DiskFull,
            "syncFails": self.step.action == Action::FsyncFail,
        });
        let holders: Vec<LeaseHolder> = self.nodes.iter().map(|node| (node.clone(), vec!["*".into()])).collect();
        self.lease(&holders, &effects, "writes")
    }

    pub(super) fn peers(&self) -> Result<Vec<String>> {
        let (all, others) = (self.run.target.nodes(), self.others());
        Ok(match &self.step.target {
            _ if self.step.plane == Plane::Webrtc => vec!["*".into()],
            Some(target) => {
                let mut candidates = self.run.matching(&target.selector)?;
                candidates.retain(|peer| self.nodes.iter().any(|node| node.name != peer.name));
                let mode = (target.mode.unwrap_or(Mode::All), target.value);
                names(&choose(candidates, mode, all.len(), &mut Seeded::new(!self.planned.seed))?)
            }
            // The selected nodes can still reach each other.
            None if self.step.action == Action::Partition && !others.is_empty() => names(&others),
            None => names(&all),
        })
    }

    fn others(&self) -> Vec<Arc<Node>> {
        let selected = names(&self.nodes);
        self.run.target.nodes().into_iter().filter(|node| !selected.contains(&node.name)).collect()
    }

    fn lease(&self, holders: &[LeaseHolder], effects: &Value, noun: &str) -> Evidence {
        let (seed, duration) = (self.planned.seed, self.planned.duration.max(HOLD_MIN));
        let request = |peer: &String| {
            let mut request = effects.clone();
            request["durationSeconds"] = (duration + LEASE_MARGIN).min(FAULT_LEASE_MAX).as_secs_f64().into();
            (request["peer"], request["seed"]) = (peer.as_str().into(), seed.into());
            request
        };
        let counts = in_parallel(holders, |(node, peers)| {
            let held = self.run.guardian.hold(Undo::Lift { api: node.api.base.clone(), seed })?;
            let added = node.api.send("POST", "/cluster/faults", &peers.iter().map(request).collect());
            if added.is_ok() {
                self.hold_for(duration);
            }
            // A node stopped by another fault cannot report a count; its lease simply expires.
            let affected = node.api.lift(seed).unwrap_or(0);
            if !self.run.aborted.is_set() {
                held.release();
            }
            added.map(|_| affected)
        });
        match counts.into_iter().sum::<Result<u64>>()? {
            0 => Err(format!("it affected no {noun}")),
            count => Ok(format!("{noun} affected: {count}")),
        }
    }
}

/// Translates a step into the fault parameters of the node's API.
fn network_effects(step: &Step) -> Value {
    let delay = step.delay.unwrap_or_default();
    let [duplicate, corrupt, reorder] = [step.duplicate, step.corrupt, step.reorder.or(delay.reorder)]
        .map(|share| share.map_or(0.0, |share| share.percent.0));
    let mut effects = json!({
        "plane": if step.plane == Plane::Webrtc { "webrtc" } else { "control" },
        "direction": match step.direction { PacketDirection::To => "out", PacketDirection::From => "in", PacketDirection::Both => "both" },
        "partition": step.action == Action::Partition,
        "reset": step.action == Action::Reset,
        "delayMs": millis(delay.latency),
        "jitterMs": millis(delay.jitter),
        "jitterCorrelation": delay.correlation.0,
        "duplicate": duplicate,
        "corrupt": corrupt,
        "reorder": reorder,
        "reorderByMs": step.delay.map_or(REORDER_MS, |delay| millis(delay.latency)),
        "bandwidth": step.bandwidth.map(|link| json!({"bitsPerSecond": link.rate.0, "queueBytes": link.limit.unwrap_or(QUEUE_BYTES)})),
    });
    match step.loss.map(|loss| (loss.loss.0, loss.correlation.0, loss.burst)) {
        // Gilbert model: bursts of this mean length cover this fraction of all packets.
        Some((share, _, Some(length))) => {
            let end = 1.0 / f64::from(length.get());
            effects["bursts"] = json!({"begin": (end * share / (1.0 - share)).min(1.0), "end": end, "loss": 1});
        }
        Some((share, correlation, None)) => {
            (effects["loss"], effects["lossCorrelation"]) = (share.into(), correlation.into());
        }
        None => {}
    }
    effects
}

fn names(nodes: &[Arc<Node>]) -> Vec<String> {
    nodes.iter().map(|node| node.name.clone()).collect()
}

fn millis(Time(time): Time) -> f64 {
    time.as_secs_f64() * 1e3
}
