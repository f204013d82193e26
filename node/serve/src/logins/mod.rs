//! Keeps sources from being locked out of a camera, with one budget of refused logins for each host and login.
//!
//! `budget` has the rules. The [`LoginLedger`] holds the budgets, and exchanges them with other nodes without ever waiting
//! for one. A client asks its [`LoginAccount`] for a permit before it sends a password.

mod account;
mod budget;
mod ledger;
#[cfg(test)]
mod tests;

pub use self::account::{LoginAccount, LoginHold, LoginPermit, LoginSession, LoginUse};
pub use self::ledger::{LoginLedger, LoginReport};
