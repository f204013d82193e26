//! The faults of a fleet: copied and rolled-back disks, a recovered centre, and members that hold the protocol level down.

use std::time::Duration;

use rand::RngExt;
use tokio::time::sleep;
use weft_proto::wire::check_in::EdgeRefusal;

use super::disk::OfflineDisk;
use super::sites::{COPY, EDGE, site_source};
use super::world::{World, facts};
use crate::ownership::levels::SCALE_LEVEL;
use crate::ownership::{MemberInfo, NodeId};
use crate::raft::{Disk as _, begin_alone, replay_log};

/// Longer than any client waits for a claim, so that none spans a recovery.
const DOWNTIME: Duration = Duration::from_millis(4500);

impl World {
    /// Makes the machines advertise a level without scopes, as the state of an earlier release does, until they are upgraded.
    pub(super) fn run_previous_release(&mut self) {
        for machine in &mut self.machines {
            machine.facts = Some(MemberInfo { level: SCALE_LEVEL, ..facts(machine.id) });
        }
    }

    /// Restarts all old machines with this release, one after another.
    pub(super) async fn upgrade(&mut self, lose: bool) {
        let has_old_machines = self.machines.iter().any(|machine| machine.facts.is_some());
        // A storm is too short for another fault to have added the edge by chance.
        if has_old_machines && self.is_healthy() {
            self.net.heal();
            if self.add_edge().await.is_some() {
                self.wait_until("the edge has started", |world| world.edge().is_some()).await;
            }
        }
        let is_edge_held_down = has_old_machines && self.edge().is_some();
        for n in 0..self.machines.len() {
            if self.machines[n].facts.take().is_some() {
                self.kill(n, lose);
                self.start(n);
                sleep(Duration::from_millis(self.rng.random_range(0..500))).await;
            }
        }
        if is_edge_held_down {
            self.checker.count("upgrades with an edge");
        }
    }

    /// Heals the network, and returns the edge's machine if the cluster is then healthy and upgraded.
    async fn settled_edge(&mut self) -> Option<usize> {
        self.net.heal();
        self.remove_copy();
        if !self.is_healthy() || self.machines.iter().any(|machine| machine.facts.is_some()) {
            return None;
        }
        let n = self.add_edge().await?;
        let is_settled = |world: &Self| world.edge().is_some_and(|edge| edge.is_up()) && world.is_site_served();
        self.wait_until("the edge is up", is_settled).await;
        self.image.get_or_insert_with(|| self.machines[n].disk.copy());
        Some(n)
    }

    /// Restarts the edge from an earlier image, perhaps with a damaged or missing view.
    pub(super) async fn roll_back(&mut self) {
        let found = self.machines.iter().position(|machine| machine.id == EDGE).filter(|_| self.image.is_some());
        let Some(n) = (if found.is_some() { found } else { self.settled_edge().await }) else { return };
        let Some(mut image) = self.image.clone().filter(|image| image.view.is_some()) else { return };
        match self.rng.random_range(0..4) {
            0 => image.view = None,
            1 => image.view.iter_mut().for_each(|view| view.truncate(view.len() / 2)),
            _ => {}
        }
        self.kill(n, true);
        self.machines[n].disk.overwrite(image);
        self.start(n);
        self.checker.count("disks rolled back");
    }

    /// Starts a copy of the running edge, several times. The original must stay, even if the leader restarts.
    pub(super) async fn clone_edge(&mut self, is_renamed: bool) {
        let Some(n) = self.settled_edge().await else { return };
        // A cut that has just healed can still get the edge declared down, and then a copy may take its place.
        sleep(Duration::from_secs(1)).await;
        let is_connected = |world: &Self| world.is_healthy() && world.edge().is_some_and(|edge| edge.status().quorum);
        self.wait_until("the edge is connected", is_connected).await;
        let Some(original) = self.edge() else { return };
        let incarnation = original.incarnation();
        let copy = self.add_machine();
        self.machines[copy].id = COPY;
        self.machines[copy].disk.overwrite(self.machines[n].disk.copy());
        self.machines[copy].remembered = self.machines[n].remembered.clone();
        self.machines[copy].facts = is_renamed.then(|| MemberInfo { name: "other".into(), ..facts(EDGE) });
        for _ in 0..self.rng.random_range(1..4) {
            self.kill(copy, false);
            self.start(copy);
            sleep(Duration::from_millis(self.rng.random_range(0..300))).await;
        }
        self.copy = self.machines.pop();
        let leader = self.members().position(|member| member.consensus().raft_status().leads);
        if let Some(leader) = leader {
            self.kill(leader, false);
            self.start(leader);
        }
        let expected = if is_renamed { EdgeRefusal::Renamed(facts(EDGE).name) } else { EdgeRefusal::InUse };
        let is_shown = |world: &Self| {
            world.members().flat_map(|core| core.refused_boxes()).any(|(refused, _)| refused.refusal == expected)
        };
        self.wait_until("the centre shows the copy", is_shown).await;
        sleep(Duration::from_millis(500)).await;
        let copy = self.copy.as_ref().and_then(|copy| copy.member.borrow().clone());
        if original.incarnation() != incarnation
            || copy.is_some_and(|it| it.incarnation() != 0 || it.is_serving(&site_source()))
        {
            self.checker.violation("a copy has disturbed the running edge");
        }
        self.checker.count("edges cloned");
    }

    /// Stops the copy. If it had taken over in the meantime, the original is restarted, so that it does not wait for it.
    pub(super) fn remove_copy(&mut self) {
        let Some(copy) = self.copy.take() else { return };
        let has_held = copy.member.borrow().as_ref().is_some_and(|copy| copy.incarnation() != 0);
        self.machines.push(copy);
        self.kill(self.machines.len() - 1, false);
        self.machines.pop();
        if has_held && let Some(n) = self.machines.iter().position(|machine| machine.id == EDGE) {
            self.kill(n, false);
            self.start(n);
        }
    }

    /// Destroys all core nodes but one, recovers the cluster from that one, and adds new ones. The edge must follow.
    pub(super) async fn recover(&mut self, survivor: usize) {
        if self.machines[survivor].id == EDGE || self.settled_edge().await.is_none() {
            return;
        }
        let all_know_edge = |world: &Self| world.members().all(|it| it.consensus().state().read().is_edge(EDGE));
        self.wait_until("all nodes know the edge", all_know_edge).await;
        // An edge whose join the survivor has missed needs an approval. A follower applies entries before it stores them.
        let has_stored_edge = |world: &Self| {
            let image = world.machines[survivor].disk.load().expect("it is readable");
            replay_log(&image).is_ok_and(|(state, ..)| state.is_edge(EDGE))
        };
        self.wait_until("the survivor has stored the edge", has_stored_edge).await;
        let cores: Vec<usize> = (0..self.machines.len()).filter(|n| self.machines[*n].id != EDGE).collect();
        cores.iter().for_each(|n| self.kill(*n, true));
        sleep(Duration::from_millis(100)).await;
        let (node, disk) = (self.machines[survivor].id, OfflineDisk(self.machines[survivor].disk.clone()));
        let (state, term, last) = replay_log(&disk.load().expect("it is readable")).expect("it is intact");
        // A day has passed, as far as the epochs go.
        let base = state.base() + 86_400_000_000;
        begin_alone(&disk, &state, (node, &facts(node)), (term, last), base).expect("it is writable");
        self.checker.event(format_args!("{node} is recovered"));
        self.checker.recovered(&state.alone(node, &facts(node), base));
        sleep(DOWNTIME).await;
        self.net.renew_cluster();
        (self.machines[survivor].founds, self.machines[survivor].remembered) = (None, Vec::new());
        self.start(survivor);
        let is_back = |world: &Self| {
            world.edge().is_some_and(|edge| edge.is_up() && edge.consensus().state().read().base() == base)
        };
        self.wait_until("the edge follows the recovered cluster", is_back).await;
        for n in cores.into_iter().filter(|n| *n != survivor) {
            self.forget(n);
            self.machines[n].id = NodeId(self.next_id);
            self.next_id += 1;
            self.let_in(self.machines[n].id).await;
            self.start(n);
        }
        self.checker.count("recoveries");
    }
}
