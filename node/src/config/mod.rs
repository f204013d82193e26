//! Configuration: what a user may write, and what the node makes of it.
//!
//! [`keys`] is the table of keys, as data. `tree` reads YAML and keeps places; `check` holds one value against its key;
//! `layers` lays file, environment and command line over each other; `build` makes the typed [`Config`]; `rules` says
//! what must hold between keys. [`Config::load`] does all of it. What the nodes of a cluster share is a [`Document`];
//! [`EffectiveConfig`] is that over what a node itself says, and an [`Edit`] makes the next one. Nothing here knows how
//! a key is served: each protocol brings its keys and rules as a [`section`].

pub mod acme;
pub mod auth;
mod build;
mod check;
pub mod command_words;
pub mod docs;
mod document;
mod edit;
mod effective;
pub mod encoding;
mod env;
mod env_lists;
#[cfg(test)]
mod env_tests;
mod error;
pub mod filler;
pub mod hooks;
mod http_server;
mod json;
mod key_set;
pub mod keys;
mod layers;
mod listeners;
mod load;
mod misplaced;
mod model;
pub mod network;
mod paths;
mod pattern;
pub mod pem;
pub mod protected;
pub mod record;
pub mod redirect;
mod rules;
pub mod sample;
pub mod section;
mod settings;
mod shared;
mod source_url;
mod sources;
#[cfg(test)]
mod tests;
mod tree;
pub mod value;
pub mod webhooks;

pub use document::{Document, RevisionInfo};
pub use edit::{Edit, EditError, EditFields, check_own, split, without_nulls};
pub use effective::{EffectiveConfig, ImportedConfig, LocalConfig, import};
pub(crate) use error::suggestion;
pub use error::{ConfigErrors, Location, Origin, Problem, SourceFile};
pub use http_server::HttpServerConfig;
pub use key_set::KeySet;
pub use listeners::Listener;
pub use load::{LoadSource, LoadedConfig, Override, OverrideValue};
pub use model::{
    BootstrapConfig, ClusterConfig, ClusterTimings, Config, Encryption, LogConfig, LogLevel, LogRotation, Mode,
    PathConfig, PathSource, StreamConfig,
};
pub use paths::Paths;
pub use settings::{ChangedKey, FlatSettings};
pub use shared::{Difference, KeyValues, SharedConfig};
pub use sources::{OnDemandConfig, SourceConfig, fingerprint as parse_fingerprint};
