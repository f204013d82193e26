//! An edge's side of the check-in. It connects to nobody before it knows that it holds its identity.

use std::collections::BTreeSet;
use std::time::Duration;

use tracing::{debug, info, warn};
use weft_proto::id::Epoch;
use weft_proto::wire::check_in::{CheckIn, CheckInResponse, EdgeGrant, EdgeRefusal};

use crate::membership::edge::pacing::CheckInReason;
use crate::membership::in_role::EdgeMember;
use crate::membership::member::MemberTask;
use crate::mesh::{ConnectionRefusal, EdgeLine, Transport};
use crate::metrics::FalseAlarm;

/// How long a box that was refused as a copy leaves the identity to a holder that has gone silent. That covers a
/// restart or an update, and lets a replacement take over without a visit.
const COPY_PATIENCE: Duration = Duration::from_secs(600);

/// The time that an edge gets to connect after a check-in.
const CONNECT_TIME: Duration = Duration::from_secs(3);

impl<T: Transport> EdgeMember<T> {
    /// Why the cluster has turned this box away, if it has.
    pub(crate) fn refusal(&self) -> Option<EdgeRefusal> {
        self.role.standing.lock().refusal.clone()
    }

    /// Whether this edge may connect to others.
    pub(super) fn is_admitted(&self) -> bool {
        self.incarnation() != 0 && self.role.standing.lock().refusal.is_none()
    }

    /// Whether this edge is a copy of another, which must not pull or record under its name.
    pub(crate) fn is_copy(&self) -> bool {
        let state = self.consensus().state().read();
        let is_renamed = state.members().get(self.id()).is_some_and(|me| me.facts.name != self.shared.facts.name);
        let is_refused = matches!(self.refusal(), Some(EdgeRefusal::InUse | EdgeRefusal::Reserved));
        // A process that has held the identity is the original, even if a copy has displaced it.
        self.incarnation() == 0 && (is_renamed || is_refused)
    }

    fn is_metered(&self) -> bool {
        self.transport().edge_line() == Some(EdgeLine::Metered)
    }

    /// Starts a round of attempts if one is due.
    pub(crate) fn review_check_in(&self) {
        let is_linked = self.is_linked_with_majority();
        let is_connecting = self.role.standing.lock().admitted.is_some_and(|at| self.now().since(at) < CONNECT_TIME);
        let is_offline = self.is_offline() && !is_connecting;
        let is_current = self.role.view.lock().is_current();
        let is_outdated = || !self.is_up() || self.is_line_misrecorded(self.id(), self.is_metered());
        let reason = match () {
            () if !self.is_admitted() => Some(CheckInReason::Outside),
            () if is_linked && is_current && is_outdated() => Some(CheckInReason::Outdated),
            // With links and a current view, it is the centre that has no quorum.
            () if is_offline && !(is_linked && is_current) => Some(CheckInReason::CutOff),
            () => None,
        };
        if self.role.standing.lock().pacing.is_due(reason, self.now()) {
            self.once(MemberTask::CheckIn, |member| async move {
                let is_refused = member.check_in().await;
                member.role.standing.lock().pacing.tried(is_refused, member.now());
            });
        }
    }

    /// Tries the addresses until one decides. Returns whether the edge was refused.
    async fn check_in(&self) -> bool {
        let (mut failure, mut is_undecided) = (None::<ConnectionRefusal>, false);
        let patience = self.role.standing.lock().backoff.take_patience();
        for address in self.check_in_addresses() {
            let (request, index) = (self.check_in_request(), self.role.view.lock().cursor().index);
            match self.transport().check_in(&address, request, patience).await {
                Ok(CheckInResponse::Granted(grant)) => self.take_edge_grant(grant, index),
                Ok(CheckInResponse::Refused(refusal)) => self.take_refusal(refusal),
                Ok(CheckInResponse::UseLog | CheckInResponse::NotNow) => {
                    is_undecided = true;
                    continue;
                }
                Err(refusal) => {
                    debug!(%address, %refusal, "cannot check in");
                    failure = failure.filter(|known| known.is_definite()).or(Some(refusal));
                    continue;
                }
            }
            let mut standing = self.role.standing.lock();
            standing.preferred = Some(address);
            return standing.refusal.is_some();
        }
        !is_undecided && failure.is_some_and(ConnectionRefusal::is_definite)
    }

    /// The addresses that are known to work come first, and voters before other nodes: they know who is running.
    fn check_in_addresses(&self) -> Vec<String> {
        let voters = self.consensus().raft_status().voters;
        let connected = self.transport().remote_addresses().into_values().map(|address| address.to_string());
        let mut cores = self.core_addresses();
        cores.sort_by_key(|(node, _)| !voters.contains(node));
        let preferred = self.role.standing.lock().preferred.clone();
        let known = cores.into_iter().map(|(_, address)| address).chain(self.transport().seeds());
        let mut seen = BTreeSet::new();
        connected.chain(preferred).chain(known).filter(|address| seen.insert(address.clone())).collect()
    }

    fn check_in_request(&self) -> CheckIn {
        let (is_linked, now) = (self.is_linked_with_majority(), self.now());
        let recorded = self.consensus().state().read().members().get(self.id()).map_or(0, |me| me.incarnation);
        let held = self.incarnation();
        let standing = self.role.standing.lock();
        CheckIn {
            facts: self.shared.facts.clone(),
            held,
            floor: standing.own_count.max(recorded.max(held).saturating_add(1)),
            is_linked,
            has_view: true,
            is_copy: standing.holder_seen.is_some_and(|seen| now.since(seen) < COPY_PATIENCE),
            is_metered: self.is_metered(),
        }
    }

    fn take_edge_grant(&self, grant: EdgeGrant, index_before: u64) {
        let EdgeGrant { incarnation, base, index, cores, centre, .. } = grant;
        self.consensus().set_centre(centre);
        if !self.role.view.lock().checked_in(base, index, index_before) {
            // Reads must wait for the new view.
            self.consensus().state().update_view(0, |_| ());
        }
        self.remember(&cores);
        let before = self.admit(incarnation);
        if before != 0 && before != incarnation {
            warn!(incarnation, "the cluster declared this node down; rejoining");
            FalseAlarm::DeclaredDown.count();
        }
        if before != incarnation {
            self.warn_if_renamed();
            info!(incarnation, "the node is up");
        }
    }

    /// Starts connecting with this incarnation, and returns the previous one.
    fn admit(&self, incarnation: u64) -> u64 {
        let before = {
            let mut inner = self.shared.inner.lock();
            let mut standing = self.role.standing.lock();
            standing.refusal = None;
            standing.holder_seen = None;
            standing.admitted = Some(self.now());
            inner.owned_paths.note_all();
            std::mem::replace(&mut inner.incarnation, incarnation)
        };
        self.transport().set_incarnation(incarnation);
        self.review_members();
        before
    }

    fn take_refusal(&self, refusal: EdgeRefusal) {
        if refusal == EdgeRefusal::Removed {
            return self.was_removed();
        }
        {
            let mut standing = self.role.standing.lock();
            if refusal == EdgeRefusal::InUse && self.incarnation() == 0 {
                standing.holder_seen = Some(self.now());
            }
            if standing.refusal.as_ref() != Some(&refusal) {
                warn!("this edge is not let into its cluster: {refusal}");
            }
            standing.refusal = Some(refusal);
        }
        self.review_members();
        if self.is_copy() {
            let served = self.shared.inner.lock().owned_paths.let_go_all();
            served.iter().for_each(|path| self.shared.events.lost(path, Epoch::default(), None));
        }
    }
}
