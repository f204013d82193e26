//! The code that all protocols share.

pub mod forward;
pub mod http;
pub mod pull;
pub mod server;
pub mod session;
pub mod snapshot;
