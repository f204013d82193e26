//! The harness for Weft's whole-system tests, which run real servers and clients and check the received media.
//!
//! A test starts its own [`server::Server`] on free ports, lets [`clients`] publish a [`media::Media`] file and read it
//! back, and passes their output to [`compare`]. Where a client's buffering would distort a measurement, tests use the
//! minimal reader in [`rtsp`].
//!
//! Tests wait for states, never for a fixed time ([`wait`]). Every wait has a timeout, and every test has a
//! [`deadline`]. A missing tool fails the test instead of skipping it ([`tools`]). Only failures marked as timing are
//! retried ([`failure`]).
//!
//! Everything is loopback, and everything a test starts ends with it: a child dies with the thread that started it.

pub mod auth_server;
pub mod balancer;
pub mod browser;
pub mod camera;
pub mod chaos;
pub mod clients;
pub mod cluster;
pub mod compare;
pub mod compose;
mod continuity;
pub mod counting_proxy;
pub mod crowd;
pub mod dated;
pub mod deadline;
pub mod decoded;
pub mod experiment;
pub mod failure;
pub mod ffmpeg;
pub mod figures;
pub mod flood;
pub mod haproxy;
pub mod hls;
pub mod http;
pub mod imports;
mod launcher;
pub mod live;
pub mod media;
pub mod mock;
pub mod namespace;
pub mod network;
pub mod numbered;
pub mod onvif;
pub mod origin;
pub mod players;
pub mod ports;
pub mod problems;
pub mod process;
pub mod publisher;
pub mod pulled;
pub mod raw;
pub mod recording;
pub mod rtc;
pub mod rtmp;
pub mod rtsp;
pub mod rust_files;
pub mod server;
pub mod signal;
pub mod srt;
pub mod sys;
mod tcp;
pub mod throttled_proxy;
pub mod tools;
pub mod turn;
pub mod untidy;
pub mod urls;
pub mod wait;
pub mod ways_out;
