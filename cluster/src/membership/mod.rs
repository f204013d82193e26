//! Cluster membership: members, liveness, voters and path ownership.
//!
//! A module imports only from the rows above its own, and no file is in an import circle.
//!
//! | Modules | Job |
//! |---|---|
//! | `events`, `exit`, `transport`; `config` | Shared types |
//! | `edge`, `fleet`, `health`, `pool`; `paths`; `leader`, `mover`; `status`, `spare_voters` | State and decisions, by subject |
//! | `apply_notifier`; `role`; `member`; `in_role` | [`Member`], which holds that state |
//! | `tasks` | What a member does: its tick, its messages and its proposals |
//! | `bootstrap` | Forming and joining a cluster; certificates |
//! | `handle`; `thread` | [`Cluster`], and the thread behind it |

mod apply_notifier;
mod bootstrap;
mod config;
mod edge;
mod events;
mod exit;
mod fleet;
mod handle;
mod health;
mod in_role;
mod leader;
mod member;
mod mover;
mod paths;
mod pool;
mod role;
mod spare_voters;
mod status;
mod tasks;
mod thread;
mod transport;

pub use bootstrap::error::BootstrapError;
pub use bootstrap::files::{has_authority, has_rotated_keys, is_edge_folder, mark_rotated_keys, set_cluster_aside};
pub use bootstrap::incarnations::StoredIncarnations;
pub use bootstrap::lookout::PeerSearch;
pub use bootstrap::options::{BootstrapMode, BootstrapOptions};
pub use bootstrap::outdated::accept_outdated;
pub use bootstrap::progress::{BootstrapNotice, BootstrapProgress};
pub use bootstrap::rekey::RekeyError;
pub use bootstrap::renewal::authorize;
pub use config::{AdaptiveTimings, Incarnations, MemberConfig, MemberTimings};
pub use events::OwnershipEvents;
pub use exit::MemberExit;
pub use fleet::feed::{SettingsFuture, SettingsProjector};
pub use handle::cluster::Cluster;
pub use handle::fleet::FleetError;
pub use handle::loads::{RouteScope, ViewerRoute};
pub use handle::pool_tokens::PoolTokenError;
pub use health::heartbeats::LinkClock;
pub use health::loads::LOAD_INTERVAL;
#[cfg(test)]
pub(crate) use leader::voters::VoterPlanner;
pub use member::Member;
pub use mover::{
    BalancePlan, Balancer, LocalSource, MOVE_TIMEOUT, MovableGroup, Move, MoveHost, MoveReason, Mover, SourceCondition,
};
pub use paths::history::{OwnerChangeReason, OwnershipHistory, PathHistory};
pub use status::{Detour, MemberStatus, NodeStatus};
pub use tasks::level::LevelError;
pub use thread::{ClusterConfig, EdgeOptions};
pub use transport::NodeTransport;
pub use weft_proto::wire::levels;
