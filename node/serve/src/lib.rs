//! The code that all protocols share.
//!
//! Start with [`server`]: a protocol implements its `ProtocolServer`, and builds its sessions from the parts in
//! [`session`]. [`view`] decides what a reader gets, [`replay`] brings it recordings, [`http`] serves players, [`pull`]
//! runs sources, [`forward`] sends streams to other servers, and [`ptz`] moves cameras. They rest on [`io`] (workers,
//! sockets, logs), [`camera`], [`data`], [`auth`], [`logins`], [`usage`], [`audit`] and [`hooks`], which on an edge use
//! its [`uplink`].

pub mod audit;
pub mod auth;
pub mod camera;
pub mod data;
pub mod forward;
pub mod hooks;
pub mod http;
pub mod io;
pub mod limits;
pub mod logins;
pub mod ptz;
pub mod pull;
pub mod replay;
mod retry;
pub mod server;
pub mod session;
pub mod uplink;
pub mod usage;
pub mod view;
