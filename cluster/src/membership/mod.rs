//! Cluster membership: members, liveness, voters and path ownership.
//!
//! [`Member`] exchanges messages, runs the tick and executes the actions of the I/O-free components. Its `role` has
//! the state of a core node, an edge or a pool node.
//!
//! | Folder | Job |
//! |---|---|
//! | `bootstrap` | Forming and joining a cluster; certificates |
//! | `health` | Heartbeats, links, loads and elections |
//! | `paths` | The paths that this node serves |
//! | `leader` | The leader's duties |
//! | `edge`, `fleet` | An edge's side, and a core node's side of the edges |
//! | `pool` | Nodes that come and go with the audience |

mod apply_notifier;
mod bootstrap;
mod config;
mod edge;
mod fleet;
mod health;
mod leader;
mod level;
mod member;
mod paths;
mod peer_check;
mod peer_verdicts;
mod peers;
mod pool;
mod requests;
mod role;
mod spare_voters;
mod status;
mod thread;
mod transport;
mod up;

pub use bootstrap::{
    BootstrapError, BootstrapMode, BootstrapNotice, BootstrapOptions, BootstrapProgress, PeerSearch, RekeyError,
    StoredIncarnations, accept_outdated, authorize, has_authority, has_rotated_keys, is_edge_folder, mark_rotated_keys,
    set_cluster_aside,
};
pub use config::{Incarnations, MemberConfig, MemberTimings};
pub use fleet::{FleetError, SettingsFuture, SettingsProjector};
pub use health::adaptive_timings::AdaptiveTimings;
pub use health::heartbeats::{Heartbeats, LinkClock};
pub use health::loads::{LOAD_INTERVAL, RouteScope, ViewerRoute};
pub use health::rtt_scaler::RttScaler;
pub use leader::tasks::{LeaderAction, LeaderTasks};
pub use leader::voters::{MembershipChange, VOTERS_MAX, VoterPlanner};
pub use level::LevelError;
pub use member::{Member, MemberExit};
pub use paths::history::{OwnerChangeReason, OwnershipHistory, PathHistory};
pub use paths::owned::OwnershipEvents;
pub use pool::PoolTokenError;
pub use status::{Detour, MemberStatus, NodeStatus};
pub use thread::{Cluster, ClusterConfig, EdgeOptions, JoinMode};
pub use transport::NodeTransport;
pub use weft_proto::wire::levels;
