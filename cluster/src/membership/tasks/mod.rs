//! What a member does. Each file adds methods to [`Member`](super::Member), which send messages, propose entries and apply
//! the decisions of the layers below.
//!
//! | Files | Job |
//! |---|---|
//! | `start`, `tick`, `up`, `leave` | The member's life |
//! | `requests`, `peers`, `peer_check`, `links`, `loads`, `timings` | The other nodes |
//! | `claims`, `demand`, `progress`, `reconcile`, `offline` | This node's paths |
//! | `level`, `status` | Questions from the rest of the node |
//! | `leader_*`, `fleet_*` | A core node as the leader, and towards the edges |
//! | `edge_*`, `pool_presence` | An edge, and a pool node |

mod claims;
mod demand;
mod edge_check_in;
mod edge_uplink;
mod edge_view;
mod fleet_admission;
mod fleet_refusals;
mod fleet_views;
mod leader_duties;
mod leader_transfer;
mod leave;
pub(super) mod level;
mod links;
mod loads;
mod offline;
mod peer_check;
mod peers;
mod pool_presence;
mod progress;
mod reconcile;
mod requests;
mod start;
mod status;
mod tick;
mod timings;
mod up;
