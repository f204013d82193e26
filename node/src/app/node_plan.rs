//! Works out what a removal, a retirement, a drain or a scope does to the quorum, to cameras and to footage.

use std::collections::{BTreeMap, BTreeSet};

use weft_admin::api::{ClusterError, ConfigSource as _, NodeChange};
use weft_base::text::count;
use weft_cluster::fitness::Task;
use weft_cluster::membership::{MemberStatus, NodeStatus};
use weft_cluster::ownership::PublisherKind;
use weft_config::{ChangeEffect, EffectKind};
use weft_proto::id::PathName;

use super::cluster_api::{ClusterApi, can_spare, named, refuse_last_node};
use super::fleet_api::refuse_core_node;
use super::problems::voters::describe_spare;

impl ClusterApi {
    pub(super) async fn plan_change(
        &self,
        node: String,
        change: NodeChange,
    ) -> Result<Vec<ChangeEffect>, ClusterError> {
        self.require_core()?;
        self.refresh().await;
        let status = self.member_status().await?;
        let node = named(&status, &node)?;
        let old_scope = self.cluster.state().read().scope(node.id).clone();
        let mut may_lose_footage = Task::KeepFootage.suits(&self.cluster.state().read(), node.id);
        match &change {
            NodeChange::Remove => refuse_last_node(&status, node)?,
            NodeChange::Retire => refuse_retirement(&status, node)?,
            NodeChange::Scope(scope) => {
                refuse_core_node(node)?;
                may_lose_footage = old_scope.patterns().iter().any(|old| !scope.patterns().contains(old));
            }
            NodeChange::Drain => {}
        }
        let is_lost = |path: &PathName| match &change {
            NodeChange::Scope(scope) => old_scope.contains(path.as_str()) && !scope.contains(path.as_str()),
            _ => true,
        };
        let mut effects = vec![quorum_effect(&status, node, &change)];
        effects.extend(self.camera_effects(node, is_lost));
        if may_lose_footage {
            let mut sole = self.config.recording.archive().sole_segments(node.id).await;
            sole.iter_mut().for_each(|sole| sole.retain(|path, _| is_lost(path)));
            effects.extend(footage_effect(&node.facts.name, sole, &change));
        }
        Ok(effects)
    }

    fn camera_effects(&self, node: &NodeStatus, is_lost: impl Fn(&PathName) -> bool) -> Vec<ChangeEffect> {
        let config = &self.config.in_force().config;
        let state = self.cluster.state().read();
        let has_other = |path: &PathName, task| {
            let rule = self.cluster.source_rule(path);
            let mut others = rule.candidates_for(&state, path).filter(|other| *other != node.id);
            others.any(|other| self.cluster.fitness().is_fit(&state, other, task))
        };
        let has_other_node = |path: &PathName| has_other(path, Task::Ingest);
        let stops_recording = |path: &PathName| {
            self.cluster.source_rule(path).recording.is_some_and(|target| !has_other(path, Task::Record(target)))
        };
        let [mut stopped, mut moved, mut pushed] = [const { BTreeSet::new() }; 3];
        for (path, record) in state.paths().owned_by(node.id).filter(|(path, _)| !path.is_companion() && is_lost(path))
        {
            let group = match record.owner.map(|owner| owner.kind) {
                Some(PublisherKind::Pushed) => &mut pushed,
                _ if has_other_node(path) => &mut moved,
                _ => &mut stopped,
            };
            group.insert(path.clone());
        }
        // A source has no owner while its node is down, or nobody demands it.
        for (path, rule) in config.paths.node_rules() {
            if rule.permits_path(&state, node.id, &path) && is_lost(&path) && !has_other_node(&path) {
                stopped.insert(path);
            }
        }
        let unrecorded: BTreeSet<PathName> = moved.iter().filter(|path| stops_recording(path)).cloned().collect();
        let effects = [
            ChangeEffect::on_paths(EffectKind::SourceUnplaced, stopped, |names| {
                format!("no other running node may pull {names}")
            }),
            ChangeEffect::on_paths(EffectKind::SourceMoved, moved, |names| format!("other nodes take over {names}")),
            ChangeEffect::on_paths(EffectKind::RecordingWillStop, unrecorded, |names| {
                format!("no other running node can record {names}")
            }),
            ChangeEffect::on_paths(EffectKind::PublisherDisconnected, pushed, |names| {
                format!("the publishers of {names} must connect to another node")
            }),
        ];
        effects.into_iter().flatten().collect()
    }
}

/// Refuses at the start what would fail in a later step, and leave the node drained.
fn refuse_retirement(status: &MemberStatus, node: &NodeStatus) -> Result<(), ClusterError> {
    refuse_last_node(status, node)?;
    let name = &node.facts.name;
    let obstacle = if !status.quorum {
        "the cluster has no quorum, and can make no change".to_owned()
    } else if !node.state.is_running() || node.suspect {
        format!("{name} is not running, so its footage cannot be saved: start it, or run `weft cluster remove {name}`")
    } else if node.voter && !can_spare(status, node) {
        format!("without {name} there is no quorum: bring the other voters back first")
    } else {
        return Ok(());
    };
    Err(ClusterError::Conflict(obstacle))
}

fn quorum_effect(status: &MemberStatus, node: &NodeStatus, change: &NodeChange) -> ChangeEffect {
    let name = &node.facts.name;
    let is_drain = matches!(change, NodeChange::Drain);
    let spare =
        if is_drain { status.spare_voters_without(node.id) } else { status.spare_voters_after_removing(node.id) };
    let outlook = describe_spare(spare);
    let (is_kept, text) = if !status.quorum {
        (false, "the cluster has no quorum, and can make no change".to_owned())
    } else if !node.voter {
        (true, format!("the quorum does not depend on {name}; the cluster {}", describe_spare(status.spare_voters())))
    } else if !is_drain && !can_spare(status, node) {
        (false, format!("without {name} there is no quorum, so removing it needs `--force`"))
    } else if spare >= 0 {
        (true, format!("without {name}, the cluster keeps its quorum, and {outlook}"))
    } else if is_drain && (!can_spare(status, node) || status.needs_vote_of(node.id)) {
        (false, format!("there is no quorum while {name} is stopped"))
    } else {
        (false, format!("without {name}, the cluster {outlook}; stopping one of them can cost the quorum"))
    };
    let kind = if is_kept { EffectKind::QuorumKept } else { EffectKind::QuorumLost };
    ChangeEffect {
        spare_voters: Some(if node.voter { spare } else { status.spare_voters() }),
        ..ChangeEffect::new(kind, text)
    }
}

/// `sole` counts the segments that only this node has, if it has responded.
fn footage_effect(name: &str, sole: Option<BTreeMap<PathName, usize>>, change: &NodeChange) -> Option<ChangeEffect> {
    let remedy = format!("unless you first run `weft recordings evacuate {name}`");
    let fate = match change {
        NodeChange::Remove => format!("can no longer be played, {remedy}"),
        NodeChange::Retire => "will be saved first".to_owned(),
        NodeChange::Drain => "cannot be played while it is stopped".to_owned(),
        NodeChange::Scope(_) => format!("will not be uploaded outside its scope, {remedy}"),
    };
    let Some(sole) = sole else {
        let text = format!("{name} could not be asked; footage that only it has {fate}");
        return Some(ChangeEffect {
            nodes: vec![name.to_owned()],
            ..ChangeEffect::new(EffectKind::FootageUnknown, text)
        });
    };
    let segments = sole.values().sum();
    let sentence = |names: &str| format!("only {name} has {} of {names}, which {fate}", count(segments, "segment"));
    let is_saved = matches!(change, NodeChange::Retire);
    let kind = if is_saved { EffectKind::FootageSaved } else { EffectKind::FootageUnreachable };
    let effect = ChangeEffect::on_paths(kind, sole.keys(), sentence)?;
    Some(ChangeEffect { segments: Some(segments as u64), ..effect })
}
