//! A Weft node: protocol servers, HTTP API, configuration and command line.
//!
//! A module may use only modules in lower layers, and those listed before it in its own layer:
//!
//! 0. [`limits`], [`clock`], [`text`], [`exit`]
//! 1. [`sys`], [`config`], [`telemetry`], [`worker`], [`outbound`], [`auth`], [`egress`], [`ingress`], [`inspect`],
//!    [`web`]
//! 2. [`filler`], [`hooks`], [`record`], [`source`], [`session`], [`server`]
//! 3. [`api`], [`acme`], [`metrics`], [`playback`] and the protocols, none of which uses another
//! 4. [`app`], whose `servers.rs` is the only place that imports the protocols
//! 5. [`cli`]

pub mod acme;
pub mod api;
pub mod app;
pub mod auth;
pub mod cli;
pub mod clock;
pub mod config;
pub mod egress;
pub mod exit;
pub mod filler;
pub mod hls;
pub mod hooks;
pub mod ingress;
pub mod inspect;
pub mod limits;
pub mod metrics;
pub mod outbound;
pub mod playback;
pub mod record;
pub mod rtmp;
pub mod rtsp;
pub mod server;
pub mod session;
pub mod source;
pub mod sys;
pub mod telemetry;
pub mod text;
pub mod web;
pub mod webrtc;
pub mod worker;
