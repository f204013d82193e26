//! Pool nodes: Raft learners without a disk, which serve viewers and are forgotten when they go.
//!
//! `presence` has a pool node's own duties. On the other nodes, `guard` limits its requests and `absences` decides when
//! it is forgotten. `tokens` has the administrator's changes. Joining is in `bootstrap`.

mod absences;
mod guard;
mod presence;
mod tokens;

pub(super) use self::absences::PoolAbsences;
pub(super) use self::guard::refusal;
pub(super) use self::presence::PoolRole;
pub use self::tokens::PoolTokenError;
