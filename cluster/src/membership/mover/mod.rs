//! Moves sources between running nodes.
//!
//! Each node has one [`Mover`]. For each source that it owns or was asked about, `survey` gathers the facts, `decision`
//! says whether it moves and why, and `queue` says when; `scan` runs them. The leader's `balance` plan is one source of requests. A
//! [`MoveHost`] knows the cameras and carries the moves out: the target connects first, and claims the path once it has
//! media. A move that fails therefore changes nothing.

mod balance;
mod balance_schedule;
mod decision;
mod host;
mod queue;
mod scan;
mod survey;

pub use self::balance::{BalancePlan, Balancer};
pub use self::decision::MoveReason;
pub use self::host::{LocalSource, MOVE_TIMEOUT, MovableGroup, Move, MoveHost, SourceCondition};
pub use self::scan::Mover;
