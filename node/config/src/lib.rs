//! Configuration: the available keys, and how they are loaded, validated and changed. This crate implements no key.
//!
//! Each folder uses only those above it. Start with [`keys`].
//!
//! | Folder | Contents |
//! |---|---|
//! | `syntax` | YAML, encodings, and the texts of single values |
//! | `keys` | The table of keys, each protocol's part of it, and their values with their origins |
//! | `settings` | The typed [`Config`], and the rules between keys |
//! | `records` | What Weft keeps beside the settings: links, saved logins, notes, ids and former names |
//! | `load` | [`Config::load`]: the file, the variables and the flags |
//! | `change` | The replicated [`Document`], the [`EffectiveConfig`] of a node, and the [`Edit`]s that change both |

mod change;
pub mod keys;
mod limits;
mod load;
mod records;
mod settings;
mod syntax;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::change::document::{Document, Formation, RevisionInfo};
pub use self::change::draft::{AcceptedEdit, Draft};
pub use self::change::edit::{Edit, check_own, split, take_nulls};
pub use self::change::effective::{EffectiveConfig, LocalConfig};
pub use self::change::import::{ImportFile, ImportedConfig};
pub use self::change::items::RevisionNote;
pub use self::change::overrides::{OverriddenKey, PathOrUser};
pub use self::change::plan::{ChangeEffect, EffectKind};
pub use self::change::recording::RecordingChange;
pub use self::change::supplied::SuppliedSetting;
pub use self::change::viewers::VideoPermission;
pub use self::change::{edge, formation, protected, users};
pub use self::keys::compatibility::Compatibility;
pub use self::keys::flat::ChangedKey;
pub use self::keys::global_keys::GlobalKeys;
pub use self::keys::json::{EditFields, Secrets};
pub use self::keys::key_set::KeySet;
pub use self::keys::listener::{Encryption, Listener};
pub use self::keys::place::KeyPlace;
pub use self::keys::shared::{Difference, KeyValues, SharedConfig};
pub use self::keys::{docs, protocols, sample, section};
pub use self::load::{LoadSource, LoadedConfig, Override, OverrideValue};
pub use self::records::history::PastName;
pub use self::records::protections::{Protection, ProtectionEdit};
pub use self::records::renames::PathRename;
pub use self::records::{Contents, Records};
pub use self::settings::cameras::{FormerCamera, NamedFootage};
pub use self::settings::model::{
    BootstrapConfig, ClusterTimings, Config, LogConfig, LogLevel, LogRotation, Mode, PathConfig, PathSource,
};
pub use self::settings::paths::{PathSet, Paths, may_concern};
pub use self::settings::sources::{SourceConfig, fingerprint as parse_fingerprint};
pub use self::settings::{
    acme, audio, auth, filler, forward, hooks, policy, record, redirect, renditions, transcode, upload, webhooks,
};
pub use self::syntax::error::{ConfigErrors, EditError, Origin, Problem, suggestion};
pub use self::syntax::{command_words, encoding, network, pem, value};
