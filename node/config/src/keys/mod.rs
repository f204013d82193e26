//! The table of keys: name, kind, default, scope, and a one-line description.
//!
//! The loader, the documentation and the defaults all use this table, so they cannot diverge. A key that is not
//! served is accepted, but has no effect.
//!
//! `check` validates one value, and `layers` collects the values with their origins. `json`, `shared` and `stored_keys` hold
//! them as the API and the cluster do.

pub(crate) mod catch_all;
pub(crate) mod check;
pub(crate) mod compatibility;
pub mod docs;
pub(crate) mod edge_profile;
pub(crate) mod flat;
pub(crate) mod global_keys;
pub(crate) mod hook_names;
pub(crate) mod json;
pub(crate) mod key_set;
pub(crate) mod later_keys;
pub(crate) mod layers;
pub(crate) mod listener;
pub(crate) mod misplaced;
pub(crate) mod place;
pub mod protocols;
pub mod sample;
pub mod section;
pub(crate) mod shared;
pub(crate) mod spelling;
pub(crate) mod stored_keys;
mod tables;

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use self::protocols::{LOCAL_CAMERA, sections};
use self::tables::{acme, auth, balance, deprecated, global, path, servers, webhooks};
use crate::syntax::value::Value;

pub use self::tables::deprecated::{DeprecatedKey, Replacement};
pub(crate) use self::tables::global::{BOOTSTRAP, CLUSTER};
pub(crate) use self::tables::path::INGEST;
pub use self::tables::records::{RECORD_KEYS, RecordKeys};

/// A configuration key.
#[derive(Debug)]
pub struct Key {
    /// The name in the file.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// The default, in the syntax of an environment variable.
    pub default: &'static str,
    /// Whether the key is local to a node or shared.
    pub scope: Scope,
    /// When a changed value takes effect in a running node.
    pub reload: Reload,
    /// Whether the key has an effect. Other keys are only accepted.
    pub is_served: bool,
    /// The description for the reference and the sample file.
    pub doc: &'static str,
}

/// The type of a key's value.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// `yes` or `no`.
    Bool,
    /// A whole number in a range.
    Int(i64, i64),
    /// A power of two.
    PowerOfTwo,
    /// A number.
    Float,
    /// Any string.
    Text,
    /// A string that must not be shown.
    Secret,
    /// A duration, with its minimum and maximum in milliseconds.
    Duration(u64, u64),
    /// A size in bytes, like `50M`.
    Size,
    /// `host:port`.
    Address,
    /// `host:port`, or empty to disable.
    OptionalAddress,
    /// `host:port`, or `unix://` and the file of a socket.
    AddressOrSocket,
    /// A UDP or TCP port.
    Port,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// `no`, `optional` or `strict`; booleans mean `no` and `strict`.
    Encryption,
    /// A block of multicast addresses.
    MulticastRange,
    /// Bytes or a percentage of memory.
    Budget,
    /// A list of strings.
    Texts,
    /// A list of any of these words.
    Choices(&'static [&'static str]),
    /// A list of exactly this many numbers.
    Numbers(usize),
    /// A list of maps with these fields.
    Records(&'static [&'static str]),
    /// A map with its own table.
    Section(&'static [Key]),
    /// Path keys.
    PathKeys,
    /// A map from path names to path keys.
    Paths,
}

/// Whether a key is local to a node or shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Each node has its own value.
    Node,
    /// Set in each node's file, because it is needed before the cluster forms. Should be the same on all nodes.
    SameOnAllNodes,
    /// All nodes of a cluster share it.
    Cluster,
}

/// When a changed value takes effect in a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// As soon as the file has changed.
    Now,
    /// For streams that start afterwards.
    NextStream,
    /// After a restart.
    Restart,
}

/// A group of related keys.
#[derive(Debug)]
pub struct KeyGroup {
    /// A heading.
    pub title: &'static str,
    /// Its keys.
    pub keys: &'static [Key],
}

/// The keys of one level of the file.
#[derive(Debug)]
pub struct KeyTable {
    /// The keys.
    pub groups: &'static [KeyGroup],
    /// The keys of older versions.
    pub deprecated: &'static [DeprecatedKey],
    /// Each key, with its default once that has been parsed.
    by_name: HashMap<&'static str, (&'static Key, OnceLock<Option<Value>>)>,
}

impl KeyTable {
    fn new(groups: impl Iterator<Item = KeyGroup>, deprecated: &'static [DeprecatedKey]) -> Self {
        let mut table = Self { groups: groups.collect::<Vec<_>>().leak(), deprecated, by_name: HashMap::new() };
        for key in table.keys().chain(table.kept()) {
            table.by_name.entry(key.name).or_insert((key, OnceLock::new()));
        }
        table
    }

    /// Finds a key, including deprecated ones that keep their own value.
    pub fn find(&self, name: &str) -> Option<&'static Key> {
        self.by_name.get(name).map(|(key, _)| *key)
    }

    /// The default of a key, which `parse` reads the first time.
    pub(crate) fn default(&self, name: &str, parse: impl FnOnce(&Key) -> Option<Value>) -> Option<Value> {
        let (key, default) = self.by_name.get(name)?;
        default.get_or_init(|| parse(key)).clone()
    }

    /// The deprecated keys that keep their own values.
    pub fn kept(&self) -> impl Iterator<Item = &'static Key> + use<> {
        self.deprecated.iter().filter_map(|old| if let Replacement::Kept(key, _) = old.now { Some(key) } else { None })
    }

    /// Finds a key of an older version.
    pub(crate) fn find_deprecated(&self, name: &str) -> Option<&'static DeprecatedKey> {
        self.deprecated.iter().find(|old| old.name == name)
    }

    /// All keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &'static Key> + use<> {
        self.groups.iter().flat_map(|group| group.keys)
    }
}

/// The top level of the file.
pub static GLOBAL: LazyLock<KeyTable> = LazyLock::new(|| {
    let first = [
        group("General", global::GENERAL),
        group("Weft", global::WEFT),
        group("Capacity and rebalancing", balance::KEYS),
        group("Authentication", auth::AUTH),
    ];
    let groups = first
        .into_iter()
        .chain(server_groups())
        .chain([group("Webhooks", webhooks::KEYS), group("Paths", global::PATHS)]);
    KeyTable::new(groups, deprecated::GLOBAL)
});

/// The keys of `pathDefaults` and of each path.
pub static PATH: LazyLock<KeyTable> = LazyLock::new(|| {
    let first = [group("Source", path::SOURCE), group("Weft", path::WEFT), group("Recording", path::RECORD)];
    let protocols = sections().map(|section| group(section.title, section.path_keys));
    let last = [group("MPEG-TS", INGEST), group("Particular sources", path::PARTICULAR), group("Hooks", path::HOOKS)];
    let groups = first.into_iter().chain(protocols).chain(last).filter(|group| !group.keys.is_empty());
    KeyTable::new(groups, deprecated::PATH)
});

/// The groups whose first key enables a server.
fn server_groups() -> impl Iterator<Item = KeyGroup> {
    let http = [
        group("API", servers::API),
        group("Metrics", servers::METRICS),
        group("Profiling", servers::PPROF),
        group("Playback", servers::PLAYBACK),
    ];
    let protocols =
        sections().filter(|section| !section.keys.is_empty()).map(|section| group(section.title, section.keys));
    http.into_iter().chain(protocols).chain([group("ACME", acme::KEYS)])
}

const fn group(title: &'static str, keys: &'static [Key]) -> KeyGroup {
    KeyGroup { title, keys }
}

/// The key that lists the internal users.
pub const USERS: &str = "authInternalUsers";

/// The key that lists the networks whose callers count as having credentials.
pub const PRIVILEGED_IPS: &str = "apiPrivilegedIPs";

/// The key that tells the cameras of one name apart, also for a node that has missed the time between them.
pub(crate) const ADDED_IN: &str = "addedInRevision";

/// The keys whose entries have a short form.
pub(crate) const RENDITIONS: &str = "renditions";
pub(crate) const TRANSCODE: &str = "transcode";

/// A day in milliseconds, for [`Kind::Duration`].
pub(crate) const DAY: u64 = 86_400_000;

/// The upper bound for durations that can mean "never", for which users write values like `87600h`.
pub(crate) const CENTURY: u64 = 36_525 * DAY;

/// A condition for a key to have any effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Precondition {
    /// The server that this key enables is on.
    Server(&'static str),
    /// The path's `source` starts with this.
    Source(&'static str),
    /// The path has a source or command that starts on demand.
    OnDemand,
}

/// Declares a node-local key that is accepted but not served yet.
pub(crate) const fn key(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Key {
    Key { name, kind, default, scope: Scope::Node, reload: Reload::Now, is_served: false, doc }
}

impl Key {
    /// The condition for this key to have any effect; `None` if it always applies.
    pub(crate) fn concerns(&'static self) -> Option<Precondition> {
        if self.name.starts_with(LOCAL_CAMERA) {
            return Some(Precondition::Source(LOCAL_CAMERA));
        }
        match self.name {
            "sourceOnDemandStartTimeout" | "runOnDemandStartTimeout" => return Some(Precondition::OnDemand),
            _ => {}
        }
        let group =
            server_groups().map(|group| group.keys).find(|keys| keys.iter().any(|key| key.name == self.name))?;
        group.first().filter(|switch| switch.name != self.name).map(|switch| Precondition::Server(switch.name))
    }

    /// Marks the key as having an effect.
    pub(crate) const fn served(mut self) -> Self {
        self.is_served = true;
        self
    }

    /// Changes take effect after a restart.
    pub(crate) const fn at_restart(mut self) -> Self {
        self.reload = Reload::Restart;
        self
    }

    /// Changes apply to streams that start afterwards.
    pub(crate) const fn for_new_streams(mut self) -> Self {
        self.reload = Reload::NextStream;
        self
    }

    /// The value should be the same in every node's file.
    pub(crate) const fn same_on_all_nodes(mut self) -> Self {
        self.scope = Scope::SameOnAllNodes;
        self
    }

    /// The value is shared by all nodes of a cluster.
    pub const fn shared(mut self) -> Self {
        self.scope = Scope::Cluster;
        self
    }
}

impl Kind {
    /// Whether the value is a list, which may be empty but not null.
    pub const fn is_list(&self) -> bool {
        matches!(self, Self::Texts | Self::Choices(_) | Self::Numbers(_) | Self::Records(_))
    }

    /// Describes the expected value, for error messages and documentation.
    pub fn expected(&self) -> String {
        match self {
            Self::Bool => "yes or no".into(),
            Self::Int(min, i64::MAX) => format!("a whole number, {min} or more"),
            Self::Int(min, max) => format!("a whole number from {min} to {max}"),
            Self::PowerOfTwo => "a power of two".into(),
            Self::Float => "a number".into(),
            Self::Text | Self::Secret => "a string".into(),
            Self::Duration(..) => "a duration like `10s`, `1h30m` or `2d`".into(),
            Self::Size => "a size like `50M`".into(),
            Self::Address => "an address like `:8554` or `127.0.0.1:8554`".into(),
            Self::OptionalAddress => "an address like `:8189`, or nothing".into(),
            Self::AddressOrSocket => "an address like `:9997`, or a socket like `unix:///run/weft/api.sock`".into(),
            Self::Port => "a port from 0 to 65535".into(),
            Self::Choice(words) => {
                let shown: Vec<_> = words.iter().map(|word| if word.is_empty() { "\"\"" } else { word }).collect();
                format!("one of {}", shown.join(", "))
            }
            Self::Encryption => "one of no, optional, strict".into(),
            Self::MulticastRange => "a block of multicast addresses like `224.1.0.0/16`".into(),
            Self::Budget => "a size like `512M` or a share of the memory like `25%`".into(),
            Self::Texts => "a list of strings".into(),
            Self::Choices(words) => format!("a list of {}", words.join(", ")),
            Self::Numbers(count) => format!("a list of {count} numbers"),
            Self::Records(fields) => format!("a list of maps with {}", fields.join(", ")),
            Self::Section(_) | Self::PathKeys => "a map of keys".into(),
            Self::Paths => "a map of path names".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn names_are_unique() {
        for table in [&GLOBAL, &PATH] {
            let mut seen = HashSet::new();
            for name in table.keys().map(|key| key.name).chain(table.deprecated.iter().map(|old| old.name)) {
                assert!(seen.insert(name), "{name} is declared twice");
            }
        }
    }

    #[test]
    fn every_replacement_exists() {
        for (table, old) in
            [&GLOBAL, &PATH].iter().flat_map(|table| table.deprecated.iter().map(move |old| (table, old)))
        {
            let exists = match old.now {
                Replacement::Is(name)
                | Replacement::IsNot(name)
                | Replacement::OneOf(name)
                | Replacement::IceServers(name) => table.find(name).is_some(),
                Replacement::PathDefault(name) => PATH.find(name).is_some(),
                Replacement::See(name) | Replacement::Kept(_, name) => GLOBAL.find(name).is_some(),
                Replacement::AuthEndpoint | Replacement::Gone => true,
            };
            assert!(exists, "the replacement of {} does not exist", old.name);
        }
    }
}
