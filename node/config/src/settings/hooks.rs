//! The `runOn…` keys as types, and their rules.

use std::collections::BTreeMap;

use super::model::{Config, PathSource};
use super::rules::report;
use super::sources::OnDemandConfig;
use crate::keys::catch_all::is_catch_all;
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

/// A state that begins and ends. A hook can run a command during it, and another after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HookKind {
    /// A client is connected.
    Connect,
    /// A path with `runOnInit` is placed on this node.
    Init,
    /// An on-demand path has readers.
    Demand,
    /// A path can be read.
    Available,
    /// A path has a publisher.
    Online,
    /// A client is reading.
    Read,
    /// A recorded file is being written. Both its commands run once.
    RecordSegment,
}

/// The names for the start or the end of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HookName {
    /// The key of its command.
    pub key: &'static str,
    /// Its type in webhooks.
    pub event: &'static str,
}

/// The commands for one state. An empty one is not run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HookConfig {
    /// Runs while the state lasts.
    pub command: String,
    /// `command` is started again when it exits.
    pub restart: bool,
    /// Runs once when the state has ended.
    pub end_command: String,
}

/// The hooks of a path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathHooks {
    by_kind: BTreeMap<HookKind, HookConfig>,
    /// The timeouts of `runOnDemand`, if that is set.
    pub on_demand: Option<OnDemandConfig>,
}

impl HookKind {
    /// Every kind.
    pub const ALL: [Self; 7] =
        [Self::Connect, Self::Init, Self::Demand, Self::Available, Self::Online, Self::Read, Self::RecordSegment];

    /// The names of the start event.
    pub const fn start(self) -> HookName {
        let (key, event) = match self {
            Self::Connect => ("runOnConnect", "connect"),
            Self::Init => ("runOnInit", "init"),
            Self::Demand => ("runOnDemand", "demand"),
            Self::Available => ("runOnAvailable", "available"),
            Self::Online => ("runOnOnline", "online"),
            Self::Read => ("runOnRead", "read"),
            Self::RecordSegment => ("runOnRecordSegmentCreate", "recordSegmentCreate"),
        };
        HookName { key, event }
    }

    /// The names of the end event, if there is one.
    pub const fn end(self) -> Option<HookName> {
        let (key, event) = match self {
            Self::Connect => ("runOnDisconnect", "disconnect"),
            Self::Init => return None,
            Self::Demand => ("runOnUnDemand", "undemand"),
            Self::Available => ("runOnUnavailable", "unavailable"),
            Self::Online => ("runOnOffline", "offline"),
            Self::Read => ("runOnUnread", "unread"),
            Self::RecordSegment => ("runOnRecordSegmentComplete", "recordSegmentComplete"),
        };
        Some(HookName { key, event })
    }

    /// Whether it happens once per client instead of once per path.
    pub const fn is_per_client(self) -> bool {
        matches!(self, Self::Connect | Self::Read)
    }
}

impl HookConfig {
    pub(crate) fn of(keys: &KeySet, kind: HookKind) -> Self {
        // Avoid parsing defaults: there may be many paths, and most set none of these keys.
        let text = |name: HookName| keys.is_set(name.key).then(|| keys.text(name.key).trim().to_owned());
        let command = text(kind.start()).unwrap_or_default();
        let may_restart = !command.is_empty() && kind != HookKind::RecordSegment;
        let restart = may_restart && keys.bool(&format!("{}Restart", kind.start().key));
        Self { command, restart, end_command: kind.end().and_then(text).unwrap_or_default() }
    }

    fn warnings(&self, kind: HookKind) -> impl Iterator<Item = Violation> {
        let end = kind.end().and_then(|name| warning(name.key, &self.end_command));
        warning(kind.start().key, &self.command).into_iter().chain(end)
    }
}

impl PathHooks {
    pub(crate) fn of(keys: &KeySet) -> Self {
        let kinds = HookKind::ALL.into_iter().filter(|kind| *kind != HookKind::Connect);
        let hooks = kinds.map(|kind| (kind, HookConfig::of(keys, kind)));
        let by_kind: BTreeMap<_, _> = hooks.filter(|(_, hook)| *hook != HookConfig::default()).collect();
        let on_demand =
            by_kind.get(&HookKind::Demand).filter(|hook| !hook.command.is_empty()).map(|_| OnDemandConfig {
                start_timeout: keys.duration("runOnDemandStartTimeout"),
                close_after: keys.duration("runOnDemandCloseAfter"),
            });
        Self { by_kind, on_demand }
    }

    /// The hook of this kind, if it has a command.
    pub fn get(&self, kind: HookKind) -> Option<&HookConfig> {
        self.by_kind.get(&kind)
    }
}

/// Reports hooks that cannot work.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    config.connect_hook.warnings(HookKind::Connect).for_each(|warning| report(layers, None, warning));
    for (name, path) in config.paths.iter() {
        let mut found: Vec<_> = path.hooks.by_kind.iter().flat_map(|(kind, hook)| hook.warnings(*kind)).collect();
        if path.hooks.get(HookKind::Init).is_some() && (name.starts_with('~') || is_catch_all(name)) {
            let message = format!("`{name}` matches many paths: use `runOnDemand` instead of `runOnInit`");
            found.push(Violation::error(&["runOnInit"], message));
        }
        if path.hooks.on_demand.is_some() && path.source != PathSource::Publisher {
            let message =
                format!("path `{name}` has a `source`: remove it, or replace `runOnDemand` by `sourceOnDemand`");
            found.push(Violation::error(&["runOnDemand"], message));
        }
        found.into_iter().for_each(|violation| report(layers, Some(name), violation));
    }
}

/// The message does not repeat the command, which may contain a password.
fn warning(key: &'static str, command: &str) -> Option<Violation> {
    let message = match crate::syntax::command_words::split(command) {
        None => format!("`{key}` cannot run: close its last quote"),
        Some(words) => {
            let operator =
                words.iter().find(|word| ["|", "||", "&&", "&", ">", ">>", "<", "2>&1"].contains(&word.as_str()))?;
            format!("`{key}` runs without a shell, so `{operator}` is only an argument: write `sh -c '…'`")
        }
    };
    Some(Violation::warning(&[key], message))
}
