//! Configuration: the available keys, and how they are loaded and validated.
//!
//! Start with [`keys`], the table of keys. `tree` parses YAML and keeps locations; `check` validates single values;
//! `layers` merges the file, environment and command line; `build` creates the typed [`Config`]; `rules` checks
//! constraints between keys. [`Config::load`] runs all these steps.
//!
//! A [`Document`] holds the settings that a cluster shares. [`EffectiveConfig`] combines it with the node's local
//! settings, and a [`Draft`] turns [`Edit`]s into the next document. This crate does not implement any key. Each
//! protocol's keys and rules are a [`section`] in [`protocols`].

pub mod acme;
pub mod audio;
pub mod auth;
mod balance;
mod build;
mod check;
mod clip_notes;
pub mod command_words;
mod compatibility;
mod devices;
pub mod docs;
mod document;
mod draft;
pub mod edge;
mod edit;
mod effective;
#[cfg(test)]
mod effective_tests;
pub mod encoding;
mod env;
mod env_lists;
#[cfg(test)]
mod env_tests;
mod error;
pub mod filler;
pub mod formation;
pub mod forward;
mod forward_url;
mod hook_names;
pub mod hooks;
mod http_server;
mod import_merge;
mod items;
mod json;
mod key_set;
pub mod keys;
mod later_keys;
mod layers;
mod limits;
mod listeners;
mod load;
mod misplaced;
mod model;
mod names;
pub mod network;
mod paths;
mod pattern;
pub mod pem;
mod plan;
pub mod policy;
pub mod protected;
pub mod protocols;
mod rebuild;
pub mod record;
pub mod redirect;
mod renames;
pub mod renditions;
mod rules;
pub mod sample;
pub mod section;
mod settings;
mod shared;
mod source_url;
mod sources;
mod spelling;
mod stored_keys;
#[cfg(test)]
mod switching_tests;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod transcode;
mod tree;
mod unused;
pub mod upload;
mod url_secrets;
mod user_merge;
pub mod users;
pub mod value;
pub mod webhooks;

pub use clip_notes::{ClipNote, ClipNoteEdit};
pub use compatibility::Compatibility;
pub use document::{Document, RevisionInfo};
pub use draft::{AcceptedEdit, Draft};
pub use edit::{Edit, EditError, EditFields, check_own, split, without_nulls};
pub use effective::{EffectiveConfig, LocalConfig, import};
pub use error::suggestion;
pub use error::{ConfigErrors, Origin, Problem};
pub use items::RevisionNote;
pub use json::Secrets;
pub use key_set::KeySet;
pub use listeners::Listener;
pub use load::{LoadSource, LoadedConfig, Override, OverrideValue};
pub use model::{
    BootstrapConfig, ClusterTimings, Config, Encryption, LogConfig, LogLevel, LogRotation, Mode, PathConfig, PathSource,
};
pub use paths::{PathSet, Paths, may_concern};
pub use plan::{ChangeEffect, EffectKind};
pub use renames::PathRename;
pub use settings::ChangedKey;
pub use shared::{Difference, KeyValues, SharedConfig};
pub use sources::{SourceConfig, fingerprint as parse_fingerprint};
