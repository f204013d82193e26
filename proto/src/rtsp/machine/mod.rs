//! The client and server state machines of an RTSP session (RFC 2326 appendix A).
//!
//! Sans-IO: they turn requests and decisions into actions and responses. The caller handles media, timers and sockets.

mod action;
mod checks;
mod client;
mod server;
mod setup;

pub use action::{Action, Outcome, PendingRequest, RtpInfo, State};
pub use client::{ClientEvent, ClientMachine};
pub use server::ServerMachine;
pub use setup::{ServerCapabilities, SetUpTrack};
