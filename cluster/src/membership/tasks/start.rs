//! Starts a member, and founds a cluster with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::fitness::Fitness;
use crate::membership::apply_notifier::ApplyNotifier;
use crate::membership::config::MemberConfig;
use crate::membership::edge::saved_view::SavedView;
use crate::membership::fleet::feed::{SettingsProjector, ViewFeed};
use crate::membership::health::elections::Elections;
use crate::membership::health::gossip::Gossip;
use crate::membership::health::heartbeats::Heartbeats;
use crate::membership::health::lag::LagTracker;
use crate::membership::health::loads::LoadBoard;
use crate::membership::health::peer_verdicts::PeerVerdicts;
use crate::membership::health::rtt_scaler::RttScaler;
use crate::membership::leader::tasks::LeaderTasks;
use crate::membership::member::{Inner, Member, Shared};
use crate::membership::paths::outage::OutageTimer;
use crate::membership::paths::owned::OwnedPaths;
use crate::membership::paths::source_rules::SourceRules;
use crate::membership::role::{CoreRole, EdgeRole, Role};
use crate::mesh::Transport;
use crate::ownership::{Entry, NodeId};
use crate::raft::{Consensus, ConsensusConfig, DiskImage, StartError};

impl<T: Transport> Member<T> {
    /// Starts from the `image` returned by [`Disk::load`]. The caller must then call [`Self::run`].
    pub async fn start(mut config: MemberConfig<T>, image: &DiskImage) -> Result<Self, StartError> {
        let is_edge = config.transport.edge_line().is_some();
        let saved = is_edge.then(|| SavedView::read(&config.disk.load_view()?, config.id)).flatten();
        let empty = DiskImage::default();
        // An edge takes no part in Raft, but one that last ran release 0.2.0 has a log instead of a view.
        let edge_log = Some(image).filter(|image| is_edge && **image != empty);
        let image = if is_edge { &empty } else { image };
        if is_edge {
            config.timings.liveness = config.timings.liveness.for_edge_tick();
        }
        let wake = Arc::new(ApplyNotifier::new(config.id, config.incarnation, config.observer));
        let consensus = Consensus::start(
            ConsensusConfig {
                id: config.id,
                disk: config.disk,
                transport: config.transport.clone(),
                observer: wake.clone(),
                timings: config.timings.raft,
            },
            image,
        )
        .await?;
        let loads = LoadBoard::default();
        let topology = config.transport.topology();
        let fitness = Fitness::new(topology.clone());
        let rules = SourceRules::new(config.events.clone(), loads.clone(), fitness.clone());
        let mut heartbeats = Heartbeats::new(config.id, config.timings.liveness, config.clock.now());
        if config.timings.follow.liveness {
            heartbeats.adapt_to_links();
        }
        let role = if is_edge {
            Role::Edge(Arc::new(EdgeRole::new(config.incarnation)))
        } else if config.id.is_pool() {
            Role::Pool(Arc::default())
        } else {
            let tasks = LeaderTasks::new(config.timings.voter_replace_after);
            Role::Core(Arc::new(CoreRole {
                leader_tasks: Mutex::new(tasks.constrained_by(rules.clone(), topology.clone())),
                elections: Mutex::new(Elections::new(config.id, config.timings.raft, config.timings.follow.raft)),
                refusals: Mutex::default(),
                feed: ViewFeed::default(),
                pool_absences: Mutex::default(),
            }))
        };
        let inner = Inner {
            incarnation: if is_edge { 0 } else { config.incarnation },
            heartbeats,
            owned_paths: if is_edge { OwnedPaths::of_edge() } else { OwnedPaths::default() },
            running: BTreeSet::new(),
            peers: BTreeMap::new(),
            remembered: BTreeMap::new(),
            peer_verdicts: PeerVerdicts::default(),
            removed_since: None,
            distance: RttScaler::new(config.timings.round_trip_step()),
            gossip: Gossip::default(),
            lag: LagTracker::default(),
            outage: OutageTimer::default(),
            voters: BTreeSet::new(),
            leader: None,
            interruptions: 0,
            ended: None,
        };
        let shared = Shared {
            id: config.id,
            facts: config.facts,
            incarnations: config.incarnations,
            timings: config.timings,
            consensus,
            transport: config.transport,
            clock: config.clock,
            events: config.events,
            rules,
            topology,
            loads,
            fitness,
            inner: Mutex::new(inner),
            wake,
            role,
            contact_lost: Notify::new(),
        };
        let member = Self { shared: Arc::new(shared) };
        if let Some(edge) = member.as_edge() {
            edge.start_view(saved, edge_log).await;
        }
        Ok(member)
    }

    /// Sets what derives the edges' settings, before the member runs. Without one, edges get no settings.
    pub(crate) fn project_with(&self, projector: Arc<dyn SettingsProjector>) {
        if let Role::Core(core) = &self.shared.role {
            core.feed.projector.get_or_init(|| projector);
        }
    }

    /// Founds a cluster with these voters, including this node, and epochs above `base`. A single-node cluster is ready
    /// on return. Otherwise there is no leader and nothing commits until a majority has persisted the voter set. The
    /// leader then raises the base and each voter proposes its own join.
    pub async fn found(&self, base: u64, voters: &BTreeSet<NodeId>) -> Result<(), StartError> {
        self.shared.consensus.initialize(voters).await?;
        self.shared.consensus.campaign().await;
        if voters.len() > 1 {
            return Ok(());
        }
        let within = Duration::from_secs(10);
        for entry in [Entry::RaiseBase { base }, self.own_join()] {
            let done = self.shared.consensus.propose(entry, within).await;
            done.map_err(|error| StartError::Raft(error.to_string()))?;
        }
        Ok(())
    }

    /// The entry that adds this node as a member.
    pub(super) fn own_join(&self) -> Entry {
        Entry::Join { node: self.shared.id, facts: self.shared.facts.clone(), token: None }
    }
}
