//! The typed configuration that the rest of the node uses, and the rules between keys.
//!
//! `build` creates the [`Config`](model::Config) from the layers, `rules` checks it, and `rebuild` repeats both for the
//! paths that have changed. Each other file has the type and the rules of one subject.

pub mod acme;
pub mod audio;
pub mod auth;
pub(crate) mod balance;
pub(crate) mod build;
pub(crate) mod cameras;
mod data;
pub(crate) mod devices;
pub mod filler;
pub mod forward;
pub mod hooks;
pub(crate) mod http_server;
pub(crate) mod listeners;
pub(crate) mod model;
pub(crate) mod paths;
pub mod policy;
pub(crate) mod rebuild;
pub mod record;
pub mod redirect;
pub mod renditions;
mod rewind;
pub(crate) mod rules;
pub(crate) mod sources;
pub mod transcode;
pub(crate) mod unused;
pub mod upload;
pub mod webhooks;
