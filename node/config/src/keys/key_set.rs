//! Reads validated values by key name, falling back to the default.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::check::check;
use super::layers::{Layers, Values};
use super::listener::Encryption;
use super::{Key, KeyTable, Kind};
use crate::syntax::error::Origin;
use crate::syntax::tree::YamlNode;
use crate::syntax::user_list::UserList;
use crate::syntax::value::{Address, Budget, Ipv4Range, Value};

/// The values of a set of keys.
///
/// Reading an unknown key, or a key as the wrong kind, is a bug and panics. Reading parses defaults, so do it at
/// startup and reload, not per packet.
#[derive(Clone)]
pub struct KeySet {
    defaults: Defaults,
    set: BTreeMap<&'static str, Value>,
}

#[derive(Clone, Copy)]
enum Defaults {
    Table(&'static KeyTable),
    Section(&'static [Key]),
}

macro_rules! readers {
    ($($name:ident: $variant:ident => $type:ty;)*) => {$(
        #[doc = concat!("The content of a [`Value::", stringify!($variant), "`].")]
        pub fn $name(&self, name: &str) -> $type {
            match self.get(name) {
                Some(Value::$variant(value)) => value,
                _ => unreachable!("the table has no key {name} of this kind"),
            }
        }
    )*};
}

impl KeySet {
    /// The keys of one level of the file. The first layer that has a key wins.
    pub(crate) fn of(table: &'static KeyTable, layers: &[&Values]) -> Self {
        let set = layers.iter().rev().copied().flatten().map(|(name, setting)| (*name, setting.value.clone()));
        Self { defaults: Defaults::Table(table), set: set.collect() }
    }

    /// The keys of a configured path.
    pub(crate) fn of_path(layers: &Layers, name: &str) -> Self {
        let own = layers.paths.get(name).map_or(&layers.path_defaults, |layer| &layer.values);
        Self::of(&super::PATH, &[own, &layers.path_defaults])
    }

    /// A section such as `cluster.bootstrap`.
    pub(crate) fn of_section(layers: &Layers, section: &str, keys: &'static [Key]) -> Self {
        let value =
            |key: &Key| Some((key.name, layers.sections.get(&format!("{section}.{}", key.name))?.value.clone()));
        Self { defaults: Defaults::Section(keys), set: keys.iter().filter_map(value).collect() }
    }

    /// Keeps only those `keys` that are served and differ from their defaults, so sets with the same effect are equal.
    pub(crate) fn only(&self, keys: impl IntoIterator<Item = &'static Key>) -> Self {
        let changed = |key: &Key| {
            let value = self.set.get(key.name)?;
            (key.is_served && default_of(key).as_ref() != Some(value)).then(|| (key.name, value.clone()))
        };
        Self { defaults: self.defaults, set: keys.into_iter().filter_map(changed).collect() }
    }

    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.set.contains_key(name)
    }

    readers! {
        bool: Bool => bool;
        int: Int => i64;
        text: Text => String;
        duration: Duration => Duration;
        size: Size => u64;
        address: Address => Address;
        budget: Budget => Budget;
        list: List => Vec<Value>;
    }

    /// A number or a string, as text.
    pub fn scalar(&self, name: &str) -> String {
        match self.get(name) {
            Some(Value::Int(number)) => number.to_string(),
            Some(Value::Float(number)) => number.to_string(),
            _ => self.text(name),
        }
    }

    /// A file path.
    pub fn path(&self, name: &str) -> PathBuf {
        self.text(name).into()
    }

    /// A port.
    pub fn port(&self, name: &str) -> u16 {
        u16::try_from(self.int(name)).unwrap_or_default()
    }

    /// A list of numbers.
    pub fn numbers(&self, name: &str) -> Vec<f64> {
        let number = |value| if let Value::Float(number) = value { Some(number) } else { None };
        self.list(name).into_iter().filter_map(number).collect()
    }

    /// A list of strings.
    pub fn texts(&self, name: &str) -> Vec<String> {
        let text = |value| if let Value::Text(text) = value { Some(text) } else { None };
        self.list(name).into_iter().filter_map(text).collect()
    }

    /// Whether a list contains this word.
    pub fn lists(&self, name: &str, word: &str) -> bool {
        self.texts(name).iter().any(|entry| entry == word)
    }

    /// An address; `None` if it is empty.
    pub fn optional_address(&self, name: &str) -> Option<Address> {
        match self.get(name) {
            Some(Value::Address(address)) => Some(address),
            _ => None,
        }
    }

    /// A list of maps, other than that of the users.
    pub fn records(&self, name: &str) -> Arc<[serde_json::Value]> {
        match self.get(name) {
            Some(Value::Records(records)) => records,
            _ => Arc::default(),
        }
    }

    /// `authInternalUsers`.
    pub(crate) fn users(&self) -> UserList {
        match self.get(super::USERS) {
            Some(Value::Users(users)) => users,
            _ => UserList::default(),
        }
    }

    /// A block of multicast addresses.
    pub fn multicast(&self, name: &str) -> Ipv4Range {
        let text = self.text(name);
        Ipv4Range::parse_multicast(&text).unwrap_or_else(|| unreachable!("key {name} has the value {text}"))
    }

    /// `no`, `optional` or `strict`.
    pub(crate) fn encryption(&self, name: &str) -> Encryption {
        match self.text(name).as_str() {
            "optional" => Encryption::Optional,
            "strict" => Encryption::Strict,
            _ => Encryption::No,
        }
    }

    fn get(&self, name: &str) -> Option<Value> {
        self.set.get(name).cloned().or_else(|| match self.defaults {
            Defaults::Table(table) => default_value(table, name),
            Defaults::Section(keys) => default_of(keys.iter().find(|key| key.name == name)?),
        })
    }
}

impl PartialEq for KeySet {
    fn eq(&self, other: &Self) -> bool {
        self.set == other.set
    }
}

/// Names only: some values are secrets.
impl fmt::Debug for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.set.keys()).finish()
    }
}

/// The default value of a key. Keys inside a section have dotted names.
pub(crate) fn default_value(table: &KeyTable, name: &str) -> Option<Value> {
    if !name.contains('.') {
        return table.default(name, default_of);
    }
    let mut names = name.split('.');
    let top = table.find(names.next()?)?;
    default_of(names.try_fold(top, |parent, name| match parent.kind {
        Kind::Section(inner) => inner.iter().find(|key| key.name == name),
        _ => None,
    })?)
}

fn default_of(key: &Key) -> Option<Value> {
    check(&YamlNode::raw(&Origin::Default, key.default), key.name, &key.kind, &mut Vec::new())
}
