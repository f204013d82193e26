//! `compatibility: mediamtx` replaces the defaults in which Weft differs from MediaMTX.
//!
//! The replacements are never stored. They are added whenever a configuration is built or shown, so switching the key
//! off restores Weft's defaults.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::check::check;
use super::global_keys::GlobalKeys;
use super::key_set::KeySet;
use super::layers::{Layers, Setting, Values};
use super::shared::{self, SharedConfig};
use super::{GLOBAL, KeyTable, PATH, USERS};
use crate::syntax::error::Origin;
use crate::syntax::tree::YamlNode;
use crate::syntax::user_list::UserList;
use crate::syntax::value::Value;

const KEY: &str = "compatibility";
const MEDIAMTX: &str = "mediamtx";

/// MediaMTX's default, which its sample file spells out. It admits every address.
const MEDIAMTX_USERS: &str = "[{user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}, \
    {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}, {action: metrics}, {action: pprof}]}]";

/// The release of MediaMTX whose keys and routes Weft has.
const MATCHED_RELEASE: &str = "v1.23.0";

/// A key's value under `compatibility: mediamtx`.
struct ImpliedKey {
    name: &'static str,
    value: &'static str,
    /// The consequence, if the value is less safe than Weft's default.
    risk: Option<&'static str>,
}

const GLOBAL_KEYS: &[ImpliedKey] = &[
    ImpliedKey { name: USERS, value: MEDIAMTX_USERS, risk: None },
    ImpliedKey { name: "authJWTExpiry", value: "ignore", risk: Some("sessions outlive their tokens") },
];

const PATH_KEYS: &[ImpliedKey] = &[
    ImpliedKey { name: "alwaysAvailableRecorded", value: "yes", risk: None },
    ImpliedKey { name: "readerHold", value: "0s", risk: None },
    ImpliedKey { name: "readerStart", value: "live", risk: None },
    ImpliedKey { name: "recordDeleteWhenOff", value: "yes", risk: Some("recordings expire even with `record: no`") },
    ImpliedKey { name: "recordReadableBy", value: "all", risk: Some("all local users can read new recordings") },
];

/// The effect of `compatibility`, besides the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compatibility {
    /// The release of MediaMTX that `/v3/info` reports.
    pub matched_release: Option<&'static str>,
    /// Describes each implied value that is in effect and less safe than Weft's default.
    pub risks: Vec<String>,
}

impl Compatibility {
    /// Reads layers to which the defaults have been added.
    pub(crate) fn of(layers: &Layers) -> Self {
        if !is_on(layers) {
            return Self::default();
        }
        let levels = [(&*GLOBAL, GLOBAL_KEYS, &layers.global), (&*PATH, PATH_KEYS, &layers.path_defaults)];
        let mut risks = Vec::new();
        for (table, keys, values) in levels {
            let in_effect =
                keys.iter().filter(|key| values.get(key.name).is_some_and(|it| it.value == key.parse(table)));
            risks.extend(in_effect.filter_map(|key| Some(format!("`{}: {}` ({})", key.name, key.value, key.risk?))));
        }
        Self { matched_release: Some(MATCHED_RELEASE), risks }
    }
}

impl ImpliedKey {
    fn parse(&self, table: &KeyTable) -> Value {
        let node = YamlNode::raw(&Origin::Default, self.value);
        let value = table.find(self.name).and_then(|key| check(&node, key.name, &key.kind, &mut Vec::new()));
        value.expect("a valid value of a known key")
    }
}

/// Whether `compatibility` sets this key's default.
pub(crate) fn is_implied(name: &str) -> bool {
    GLOBAL_KEYS.iter().chain(PATH_KEYS).any(|key| key.name == name)
}

/// Runs `work` on the layers with the implied defaults, and removes those again.
pub(crate) fn with_defaults<T>(layers: &mut Layers, work: impl FnOnce(&mut Layers) -> T) -> T {
    if !is_on(layers) {
        return work(layers);
    }
    let stated = (layers.global.clone(), layers.path_defaults.clone());
    layers.global = implied(&GLOBAL, GLOBAL_KEYS).into_iter().chain(stated.0.clone()).collect();
    layers.path_defaults = implied(&PATH, PATH_KEYS).into_iter().chain(stated.1.clone()).collect();
    let result = work(layers);
    (layers.global, layers.path_defaults) = stated;
    result
}

/// Returns the settings with the implied defaults.
pub(crate) fn expanded(stated: &SharedConfig) -> Cow<'_, SharedConfig> {
    if !is_stated(&stated.global) {
        return Cow::Borrowed(stated);
    }
    let mut all = stated.clone();
    for (key, value) in shared::values(&implied(&GLOBAL, GLOBAL_KEYS)) {
        if !all.global.contains_key(&key) {
            all.global.insert(key, value);
        }
    }
    all.path_defaults = shared::values(&implied(&PATH, PATH_KEYS)).into_iter().chain(all.path_defaults).collect();
    Cow::Owned(all)
}

/// The default of `authInternalUsers`, which is MediaMTX's if `compatibility` is on.
pub(crate) fn default_users(is_on: bool) -> UserList {
    let implied = if is_on { implied(&GLOBAL, GLOBAL_KEYS) } else { Default::default() };
    KeySet::of(&GLOBAL, &[&implied]).users()
}

/// Weft's default of `authInternalUsers`, and MediaMTX's.
pub(crate) fn default_user_lists() -> [UserList; 2] {
    [false, true].map(default_users)
}

/// Whether these top-level keys turn it on.
pub(crate) fn is_stated(global: &GlobalKeys) -> bool {
    global.others().get(KEY).and_then(Json::as_str) == Some(MEDIAMTX)
}

pub(crate) fn is_on(layers: &Layers) -> bool {
    KeySet::of(&GLOBAL, &[&layers.global]).text(KEY) == MEDIAMTX
}

fn implied(table: &KeyTable, keys: &[ImpliedKey]) -> Values {
    keys.iter().map(|key| (key.name, Setting { value: key.parse(table), origin: Origin::Default })).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::testing::config;
    use crate::{Config, Document, Draft, Edit, EffectiveConfig, LoadSource, LocalConfig, RevisionInfo, load};

    const STATED: &str = "authJWTExpiry: ignore\npathDefaults: {readerHold: 0s, readerStart: live, \
        recordDeleteWhenOff: yes, recordReadableBy: all, alwaysAvailableRecorded: yes}";

    #[test]
    fn switch_equals_the_seven_keys() {
        let environment = vec![("WEFT_COMPATIBILITY".to_owned(), "mediamtx".to_owned())];
        let switched = Config::load(&LoadSource { environment, ..LoadSource::default() }).unwrap().config;
        assert_eq!(switched.compatibility.risks.len(), 3);
        let mut stated = config(&format!("{STATED}\n{USERS}: {MEDIAMTX_USERS}"));
        // No key stands for this.
        stated.auth.incomplete_entries = crate::auth::IncompleteEntries::Unrestricted;
        assert_eq!(Config { compatibility: Compatibility::default(), ..switched }, stated);
    }

    #[test]
    fn stated_keys_win() {
        let config = config("compatibility: mediamtx\nauthJWTExpiry: disconnect\npaths: {a: {readerHold: 3s}}");
        assert_eq!(config.paths.iter().next().unwrap().1.reader_hold.as_secs(), 3);
        assert!(config.compatibility.risks.iter().all(|risk| risk.starts_with("`record")));
    }

    #[test]
    fn switching_off_restores_the_defaults() {
        let loaded = load::text("weft.yml", "compatibility: mediamtx\npaths: {a: }").unwrap();
        let on = Arc::new(EffectiveConfig::of(Arc::new(LocalConfig::of(&loaded)), 0, Document::default()));
        let hold = |effective: &EffectiveConfig| {
            let path = effective.config.path(&weft_proto::id::PathName::new("a").unwrap()).unwrap().1;
            (
                path.reader_hold.as_secs(),
                effective.shown_path("a", crate::Secrets::Redacted).unwrap()["readerHold"].clone(),
            )
        };
        assert_eq!(hold(&on), (0, json!("0s")));
        let mut draft = Draft::new(on.clone());
        let edit = draft.prepare(&Edit::Global([(KEY.to_owned(), json!("weft"))].into_iter().collect())).unwrap();
        assert_eq!(draft.protected_key(&edit).as_deref(), Some(KEY));
        draft.accept(edit).unwrap();
        let off = on.followed_by(1, draft.document(true, RevisionInfo::default()), Some(draft.touched().clone()));
        assert_eq!(hold(&off), (10, json!("10s")));
    }
}
