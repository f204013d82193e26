//! Lets the path actors claim and release paths through the cluster thread.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;

use super::cluster::Cluster;
use crate::fitness::Task;
use crate::ownership::{
    ClaimError, ClaimFuture, NoTranscoder, OwnersChanged, OwnershipClient, PathOwnership, ProgressFuture,
    PublisherKind, ServesFuture, SourceRule, StandbyFuture,
};

impl OwnershipClient for Cluster {
    fn claim(&self, path: &PathName, take_over: bool) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this
                .ask(move |member| async move { member.claim(&path, PublisherKind::Pushed, take_over).await })
                .await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn claim_source(&self, path: &PathName, take_over: bool) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this
                .ask(move |member| async move { member.claim(&path, PublisherKind::Pulled, take_over).await })
                .await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn demand_source(&self, path: &PathName) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this.ask(move |member| async move { member.demand(&path).await }).await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn transcoder_vacancy(&self, path: &PathName) -> Result<(), NoTranscoder> {
        self.check_transcoder(path)
    }

    fn is_pool_node(&self) -> bool {
        self.is_pool()
    }

    fn may_pull(&self, rule: &SourceRule) -> bool {
        rule.permits(&self.state.read(), self.id)
    }

    fn carries_messages(&self) -> bool {
        self.state.read().lacking_data_level().next().is_none()
    }

    fn allowance(&self) -> Duration {
        self.topology.read().commit_allowance(self.id)
    }

    fn held(&self, path: &PathName) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let held = this.ask(move |member| async move { member.held(&path) }).await.flatten();
            held.ok_or(ClaimError::NotServing)
        })
    }

    fn serves(&self, path: &PathName) -> ServesFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move { this.ask(move |member| async move { member.is_serving(&path) }).await == Some(true) })
    }

    fn reached(&self, path: &PathName) -> ProgressFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move { this.ask(move |member| async move { member.reached(&path).await }).await.flatten() })
    }

    fn let_go(&self, path: &PathName) {
        let path = path.clone();
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(move |member| member.let_go(&path)));
    }

    fn standing(&self, path: &PathName) -> PathOwnership {
        PathOwnership::of(&self.state.read(), self.id, path)
    }

    fn birth_time(&self, path: &PathName) -> Option<WallClock> {
        self.state.read().paths().get(path).map(|ownership| WallClock::from_unix_micros(ownership.born_micros))
    }

    fn restarts(&self) -> u64 {
        let state = self.state.read();
        let voters = state.members().iter().filter(|(node, _)| Task::Vote.suits(&state, *node));
        voters.map(|(_, member)| member.incarnation.saturating_sub(1)).max().unwrap_or(0)
    }

    fn applied_index(&self) -> Option<u64> {
        self.state.applied()
    }

    fn changed(&self) -> OwnersChanged {
        let state = self.state.clone();
        let seen = state.applied();
        Box::pin(async move { state.wait_for_change(seen).await })
    }

    fn awaited(&self) -> Vec<PathName> {
        self.state.read().paths().with_standbys_concerning(self.id).cloned().collect()
    }

    fn stand_by(&self, path: &PathName, rank: u8) -> StandbyFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this.ask(move |member| async move { member.stand_by(&path, rank).await }).await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn stand_down(&self, path: &PathName) {
        let path = path.clone();
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(move |member| member.spawn_stand_down(path)));
    }

    fn hand_over(&self, path: &PathName) {
        let path = path.clone();
        let _ = self.jobs.send(Box::new(move |member| {
            member.hand_over(&path);
        }));
    }

    fn owner(&self, path: &PathName) -> Option<(String, Epoch)> {
        let state = self.state.read();
        let ownership = state.paths().get(path)?;
        let member = state.members().get(ownership.owner_node()?)?;
        Some((member.facts.name.clone(), ownership.epoch))
    }

    fn elsewhere(&self) -> Option<String> {
        /// Redirects clients round-robin.
        static TURN: AtomicUsize = AtomicUsize::new(0);
        let state = self.state.read();
        let zone = state.members().get(self.id).map(|me| me.facts.zone.as_str());
        let others = state.members().iter().filter(|(node, member)| {
            let takes =
                [Task::StandIn, Task::TakeViewers].iter().all(|task| self.fitness().is_fit(&state, *node, *task));
            takes && *node != self.id && !member.facts.public_host.is_empty()
        });
        let (full, open): (Vec<_>, Vec<_>) =
            others.partition(|(node, _)| self.loads.of(*node).is_some_and(|load| load.is_full()));
        let others = if open.is_empty() { full } else { open };
        let (near, far): (Vec<_>, Vec<_>) =
            others.into_iter().map(|(_, member)| &member.facts).partition(|facts| Some(facts.zone.as_str()) == zone);
        let hosts = if near.is_empty() { far } else { near };
        let turn = TURN.fetch_add(1, Ordering::Relaxed).checked_rem(hosts.len())?;
        hosts.get(turn).map(|facts| facts.public_host.clone())
    }
}
