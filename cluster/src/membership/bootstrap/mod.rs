//! Bootstraps a node into a cluster, on its first start and on restarts.
//!
//! - A **standalone** node is a single-node cluster without a mesh.
//! - An existing member rejoins with its stored certificate.
//! - A node with a **token** sends a join request to the nodes listed in the token.
//! - Nodes with a shared **secret** discover each other. A node that finds a cluster joins it. Once all nodes are
//!   present and none is in a cluster, the one with the lowest id founds it, with all of them as voters (an odd number,
//!   up to five). Nothing commits until a majority is present, and from then on any minority may fail. A node with
//!   existing data never founds a second cluster, and clusters never merge.
//! - A **pool node** joins with a token or the secret at each start, and never founds a cluster.
//! - Any other node founds a cluster for others to join.

pub(super) mod credentials;
pub(super) mod custody;
pub(super) mod enter;
pub(super) mod error;
pub(super) mod files;
pub(super) mod formation;
pub(super) mod incarnations;
pub(super) mod join_server;
pub(super) mod lookout;
pub(super) mod maintenance;
pub(super) mod options;
pub(super) mod outcome;
pub(super) mod outdated;
pub(super) mod pool_admission;
pub(super) mod pool_join;
pub(super) mod progress;
pub(super) mod redeem;
pub(super) mod rejoin;
pub(super) mod rekey;
pub(super) mod renewal;
pub(super) mod secret;
