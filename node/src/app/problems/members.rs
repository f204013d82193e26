//! Checks the members and the quorum, as this node sees them.

use std::time::Duration;

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::text::{count, sanitize};
use weft_cluster::membership::{Cluster, MemberStatus, NodeStatus};
use weft_cluster::ownership::{MemberState, NodeId};
use weft_proto::wire::OLDEST_LEVEL;
use weft_proto::wire::check_in::RefusedBox;

use super::dark_paths::DarkPaths;
use super::unconnected::Symptoms;
use super::voters::describe_spare;

/// NTP keeps clocks within a tenth of this.
const CLOCK_OFFSET_MAX: Duration = Duration::from_millis(500);

/// A node that has just joined may have to fetch the whole state before it is up.
const JOIN_DELAY: Duration = Duration::from_secs(30);

/// One node's view of the cluster.
#[derive(Clone, Copy)]
pub(in crate::app) struct Members<'a> {
    pub(in crate::app) status: &'a MemberStatus,
    pub(in crate::app) me: NodeId,
    /// The label of `me`, which may not be in its own copy of the state yet.
    pub(in crate::app) name: &'a str,
}

impl<'a> Members<'a> {
    pub(super) fn get(&self, id: NodeId) -> Option<&'a NodeStatus> {
        self.status.nodes.iter().find(|node| node.id == id)
    }

    pub(super) fn is_edge(&self) -> bool {
        self.get(self.me).is_some_and(|me| me.edge)
    }

    /// Whether this node speaks for the cluster: the leader, or without one the running core node with the lowest id.
    pub(super) fn is_reporter(&self) -> bool {
        let leader = self.status.raft_status.leader.and_then(|leader| self.get(leader));
        let reporter = match leader {
            Some(leader) if self.status.quorum && is_running(leader) => Some(leader.id),
            _ => self.cores().filter(|node| node.id == self.me || is_running(node)).map(|node| node.id).min(),
        };
        reporter == Some(self.me)
    }

    pub(super) fn running_peers(&self) -> impl Iterator<Item = &'a NodeStatus> {
        self.status.nodes.iter().filter(|node| node.id != self.me && is_running(node))
    }

    /// A node whose disk fails has no quorum either, and reports the disk instead.
    pub(super) fn quorum(&self) -> Option<ProblemFinding> {
        let raft = &self.status.raft_status;
        if self.status.quorum || raft.stalled.is_some() {
            return None;
        }
        if self.is_edge() {
            let remedy = "check its uplink, and that the core nodes have a quorum";
            return Some(self.own(ProblemCode::NoQuorum, "this edge has no contact with a leader", remedy));
        }
        let is_heard = |voter: NodeId| voter == self.me || self.get(voter).is_some_and(is_running);
        let heard = raft.voters.iter().filter(|voter| is_heard(**voter)).count();
        let voters = count(raft.voters.len(), "voter");
        let remedy = if heard > raft.voters.len() / 2 {
            "look for slow disks and overloaded machines among the voters"
        } else {
            "start or reconnect a majority of the voters; if their data is lost for good, stop a surviving core node and \
             run `weft cluster recover --force` there"
        };
        let cause =
            format!("it hears {heard} of {voters}, and no leader; new publishers and cameras on demand have to wait");
        Some(self.own(ProblemCode::NoQuorum, cause, remedy))
    }

    pub(super) fn stalls(&self) -> Option<ProblemFinding> {
        let cause = "its process is paused again and again, which delays its streams and the cluster's decisions";
        let remedy = "look for a CPU limit, swapping, or other load on its machine or its host";
        let is_stalling = self.status.keeps_stalling && self.status.nodes.len() > 1;
        is_stalling.then(|| self.own(ProblemCode::NodeStalling, cause, remedy))
    }

    pub(super) fn lag(&self) -> Option<ProblemFinding> {
        if !self.status.quorum {
            return None;
        }
        let cause = format!("its copy of the log lacks the latest {} of the leader's entries", self.status.behind?);
        Some(self.own(ProblemCode::NodeLagging, cause, "check its load, and its link to the leader"))
    }

    /// Compares this node's clock with the median of the core nodes. All nodes choose the same one, so only those that differ
    /// from it have a problem.
    pub(super) fn clock(&self) -> Option<ProblemFinding> {
        let offset = |node: &NodeStatus| if node.id == self.me { Some(0) } else { Some(node.link?.offset_micros) };
        let running = self.cores().filter(|node| is_running(node));
        let mut clocks: Vec<(i64, &NodeStatus)> = running.filter_map(|node| Some((offset(node)?, node))).collect();
        clocks.sort_by_key(|(offset, _)| *offset);
        let (offset, median) = clocks.get(clocks.len() / 2)?;
        let difference = Duration::from_micros(offset.unsigned_abs());
        // The offset is only known to half a round trip.
        if difference <= CLOCK_OFFSET_MAX + median.link?.round_trip / 2 {
            return None;
        }
        let direction = if *offset < 0 { "ahead of" } else { "behind" };
        let cause = format!(
            "its clock is {:.1} s {direction} that of {}, which shifts dates, traces and the expiry of tokens",
            difference.as_secs_f64(),
            median.facts.name
        );
        Some(self.own(ProblemCode::ClockWrong, cause, "run NTP on all nodes"))
    }

    /// The members that do not run, with the paths that wait for each.
    pub(super) fn absent(&self, dark: impl Fn(&NodeStatus) -> DarkPaths, symptoms: &Symptoms) -> Vec<ProblemFinding> {
        let absent = self.status.permanent_nodes().filter(|node| node.id != self.me && !is_running(node));
        absent.flat_map(|node| dark(node).attach_to(self.describe_absence(node, symptoms))).collect()
    }

    fn describe_absence(&self, node: &NodeStatus, symptoms: &Symptoms) -> ProblemFinding {
        let mut cause = match node.state {
            _ if node.has_stopped => "it was shut down".to_owned(),
            MemberState::Joined => "it has joined, but has never come up".to_owned(),
            MemberState::Down => "the voters have declared it down".to_owned(),
            MemberState::Up | MemberState::Draining => "its heartbeats do not arrive".to_owned(),
        };
        if let Some(symptom) = symptoms.get(&node.id) {
            cause += &format!("; its address {symptom}");
        }
        if node.voter && self.status.quorum {
            cause += &format!("; the cluster {}", describe_spare(self.status.spare_voters()));
        }
        let is_replaced =
            self.status.nodes.iter().any(|other| other.facts.name == node.facts.name && is_running(other));
        let remedy = if is_replaced {
            format!("another node has its name now, so run `weft cluster remove {}`", node.id)
        } else if node.has_stopped {
            "start it, or remove it with `weft cluster remove`".to_owned()
        } else if node.edge {
            "check its power and its uplink".to_owned()
        } else {
            format!(
                "check that it runs and that {} is reachable, or remove it with `weft cluster remove`",
                node.facts.address
            )
        };
        let code = if node.edge { ProblemCode::EdgeDown } else { ProblemCode::NodeDown };
        let mut finding = ProblemFinding::new(code, SubjectKind::Node, &node.facts.name, cause, remedy);
        if node.state == MemberState::Joined {
            finding.delay = JOIN_DELAY;
        }
        finding
    }

    pub(super) fn draining(&self) -> Vec<ProblemFinding> {
        let draining =
            self.status.permanent_nodes().filter(|node| node.state == MemberState::Draining && is_running(node));
        let describe = |node: &NodeStatus| {
            let mut cause = "it was asked to drain or to stop, and refuses new clients".to_owned();
            let mut remedy = "stop it, or run `weft cluster undrain`";
            // The only voter hands its vote on, or is the whole cluster.
            if node.voter && self.status.quorum && self.status.raft_status.voters.len() > 1 {
                let spare = self.status.spare_voters();
                if spare >= 0 {
                    cause += &format!("; without it, the cluster {}", describe_spare(spare));
                } else {
                    cause += &format!("; the cluster {}", describe_spare(spare));
                    remedy =
                        "do not stop it yet, because that can cost the quorum; `weft cluster undrain` ends a drain";
                }
            }
            ProblemFinding::new(ProblemCode::NodeDraining, SubjectKind::Node, &node.facts.name, cause, remedy)
        };
        draining.map(describe).collect()
    }

    /// The members that have not come up since they ran a release that can no longer connect.
    pub(super) fn holding_level_down(&self) -> impl Iterator<Item = ProblemFinding> {
        let describe = |node: &NodeStatus| {
            let cause = "it last ran a release before 0.5.0, so the cluster refuses changes of its configuration, and \
                         tokens for edges and pool nodes";
            let remedy = format!("upgrade and start it, or run `weft cluster remove {}`", node.id);
            ProblemFinding::new(ProblemCode::LevelHeldDown, SubjectKind::Node, &node.facts.name, cause, remedy)
        };
        self.status.nodes.iter().filter(|node| node.facts.level < OLDEST_LEVEL).map(describe)
    }

    pub(super) fn single_voter(&self) -> Option<ProblemFinding> {
        let voters = &self.status.raft_status.voters;
        let cores = self.cores().count();
        if voters.len() != 1 || cores < 2 {
            return None;
        }
        let voter = self.get(*voters.first()?)?;
        let cause = format!("it is the only voter among {cores} core nodes, so the cluster has no quorum without it");
        let remedy = if cores == 2 {
            "add a third node; a witness is enough"
        } else {
            "two more core nodes must be up, and accept connections from it"
        };
        Some(ProblemFinding::new(ProblemCode::SingleVoter, SubjectKind::Node, &voter.facts.name, cause, remedy))
    }

    fn cores(&self) -> impl Iterator<Item = &'a NodeStatus> + use<'a> {
        self.status.nodes.iter().filter(|node| node.is_core())
    }

    fn own(&self, code: ProblemCode, cause: impl Into<String>, remedy: &str) -> ProblemFinding {
        ProblemFinding::new(code, SubjectKind::Node, self.name, cause, remedy)
    }
}

pub(super) fn is_running(node: &NodeStatus) -> bool {
    node.state.is_running() && !node.suspect
}

/// The boxes that this node turns away, and this node if it is such a box.
pub(in crate::app) async fn refusals(cluster: &Cluster) -> Vec<ProblemFinding> {
    if cluster.mesh().is_none() {
        return Vec::new();
    }
    let refusal = |name: &str, cause: String| {
        let remedy = "`weft cluster status` on a core node shows the edges and their addresses";
        ProblemFinding::new(ProblemCode::EdgeRefused, SubjectKind::Node, sanitize(name), cause, remedy)
    };
    let mut findings = Vec::new();
    if let Some(own) = cluster.own_refusal().await {
        let name = crate::app::cluster_api::label(&cluster.state().read(), cluster.id());
        findings.push(refusal(&name, format!("this edge is not let in: {own}")));
    }
    for (RefusedBox { node, facts, address, refusal: reason }, holder) in cluster.refused_boxes().await {
        let holder = holder.map(|holder| format!(" (the running box is at {holder})")).unwrap_or_default();
        let name = sanitize(&facts.name);
        findings.push(refusal(
            &name,
            format!("the box `{name}` at {address} is not let in as edge {node}{holder}: {reason}"),
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use weft_proto::id::PathName;

    use super::super::testing::{described, healthy, seen_by};
    use super::*;

    #[test]
    fn healthy_cluster_has_no_findings() {
        let status = healthy();
        let a = seen_by(&status, 0);
        let single = [a.quorum(), a.lag(), a.clock(), a.single_voter()].into_iter().flatten();
        assert_eq!(
            described(single.chain(a.absent(|_| DarkPaths::default(), &Symptoms::new())).chain(a.draining())),
            [""; 0]
        );
    }

    #[test]
    fn stopped_node_is_not_blamed_on_the_network() {
        let mut status = healthy();
        status.nodes[1].state = MemberState::Down;
        status.nodes[1].has_stopped = true;
        status.nodes[2].suspect = true;
        status.quorum = false;
        let paths = |names: &[&str]| names.iter().map(|name| PathName::new(name).unwrap()).collect();
        let dark = |node: &NodeStatus| match node.id {
            NodeId(2) => DarkPaths::new(&paths(&["till", "yard"]), &paths(&["door"]), |path| path.as_str() == "door"),
            _ => DarkPaths::default(),
        };
        let findings = seen_by(&status, 0).absent(dark, &Symptoms::new());
        assert!(!findings[0].remedy.contains("8700"), "{findings:?}");
        let expected = [
            "nodeDown b: it was shut down",
            "nodeDown c: its heartbeats do not arrive; no running node is permitted to pull its 2 sources: till, yard; \
             without a quorum, no node can take over its 1 path: door; not recorded: door",
            "notRecorded door: its node c is down, and no other can take it over",
        ];
        assert_eq!(findings[1].paths, ["door", "till", "yard"]);
        assert_eq!(described(findings), expected);
    }

    #[test]
    fn missing_quorum_is_explained_by_what_is_heard() {
        let mut status = healthy();
        status.quorum = false;
        assert!(seen_by(&status, 1).quorum().unwrap().remedy.contains("slow disks"));
        status.nodes[0].suspect = true;
        status.nodes[2].suspect = true;
        let finding = seen_by(&status, 1).quorum().unwrap();
        assert!(finding.cause.starts_with("it hears 1 of 3 voters") && finding.remedy.starts_with("start"));
        status.raft_status.stalled = Some("no space".into());
        assert_eq!(seen_by(&status, 1).quorum(), None);
    }

    #[test]
    fn one_node_speaks_for_the_cluster() {
        let reporters = |status: &MemberStatus| [0, 1, 2].map(|index| seen_by(status, index).is_reporter());
        let mut status = healthy();
        status.raft_status.leader = Some(NodeId(2));
        assert_eq!(reporters(&status), [false, false, true]);
        status.quorum = false;
        status.nodes[0].suspect = true;
        assert_eq!(reporters(&status)[1..], [true, false]);
    }
}
