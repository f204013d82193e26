//! Cluster membership: members, liveness, voters and path ownership.
//!
//! [`Member`] exchanges messages, runs the tick and executes the actions of the I/O-free components. `Heartbeats`
//! tracks peer health, `LeaderTasks` computes the leader's duties, `voters` chooses the voters, and `OwnedPaths`
//! reconciles the paths this node serves with the replicated state. `links` keeps the link map current,
//! and `loads` the load reports.
//! `edge` has the duties of an edge, `fleet` its check-in and its view, and `edge_guard` limits what others accept from
//! one.

mod adaptive_timings;
mod apply_notifier;
mod bootstrap;
mod claims;
mod config;
mod demand;
mod edge;
mod edge_guard;
mod elections;
mod fleet;
mod gossip;
mod heartbeats;
mod history;
mod invitations;
mod lag;
mod leader_tasks;
mod leader_transfer;
mod leaving;
mod links;
mod loads;
mod member;
mod owned_paths;
mod path_progress;
mod peer_check;
mod peer_verdicts;
mod placer;
mod reconcile;
mod requests;
mod rtt_scaler;
mod rtt_window;
mod source_rules;
mod status;
mod stragglers;
mod successors;
mod thread;
mod transcoders;
mod transport;
mod up;
mod voters;

pub use adaptive_timings::AdaptiveTimings;
pub use bootstrap::{
    BootstrapError, BootstrapMode, BootstrapOptions, BootstrapProgress, RekeyError, StoredIncarnations, authorize,
    is_edge_folder,
};
pub use config::{Incarnations, MemberConfig, MemberTimings};
pub use fleet::{FleetError, SettingsFuture, SettingsProjector};
pub use heartbeats::{Heartbeats, LinkClock};
pub use history::{OwnerChangeReason, OwnershipHistory, PathHistory};
pub use invitations::InviteError;
pub use leader_tasks::{LeaderAction, LeaderTasks};
pub use loads::{LOAD_INTERVAL, RouteScope, ViewerRoute};
pub use member::{Member, MemberExit};
pub use owned_paths::OwnershipEvents;
pub use rtt_scaler::RttScaler;
pub use status::{Detour, MemberStatus, NodeStatus};
pub use thread::{Cluster, ClusterConfig, EdgeOptions, JoinMode};
pub use transport::NodeTransport;
pub use voters::{MembershipChange, VOTERS_MAX, VoterPlanner};
pub use weft_proto::wire::levels;

// The released name. `#[deprecated]` has no effect on a re-export.
#[doc(hidden)]
pub use self::OwnershipEvents as Host;
