//! Actions, and rules that allow them by path and network.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use serde_json::Value as Json;
use weft_base::text::sanitize;
use weft_proto::id::PathName;

use crate::keys::catch_all::is_catch_all;
use crate::settings::paths::Paths;
use crate::syntax::error::suggestion;
use crate::syntax::network::{IpRange, lists_private_networks};
use crate::syntax::pattern::{self, Pattern};

/// An action that needs permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Publish to a path.
    Publish,
    /// Read from a path.
    Read,
    /// Play back a recording.
    Playback,
    /// Use the HTTP API.
    Api,
    /// Read metrics.
    Metrics,
    /// Read profiles.
    Pprof,
    /// Pan, tilt and zoom a path's camera.
    Ptz,
    /// Send audio to a path's camera.
    Talk,
    /// Post timed data to a path.
    Data,
}

/// An access attempt, as matched against rules.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// The requested action.
    pub action: Action,
    /// The path, if the action concerns one.
    pub path: Option<&'a PathName>,
    /// The client's address.
    pub address: IpAddr,
}

/// Permissions that apply to clients in certain networks.
#[derive(Clone, Debug, PartialEq)]
pub struct AccessRule {
    /// The allowed networks; empty allows all.
    pub networks: Vec<IpRange>,
    /// The permissions; one match is enough.
    pub permissions: Vec<Permission>,
}

/// An action on some paths.
#[derive(Clone, Debug, PartialEq)]
pub struct Permission {
    pub(crate) action: Action,
    pub(super) paths: PathPattern,
}

/// The effect of a user without a password, and of `api` or `metrics` with a `path`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncompleteEntries {
    /// The user admits nobody, and the permission grants nothing.
    GrantNothing,
    /// As in MediaMTX, any password is accepted, and the path is ignored.
    Unrestricted,
}

#[derive(Clone, Debug)]
pub(super) enum PathPattern {
    All,
    Exact(String),
    Regex(Pattern),
    /// The paths that use this entry of `paths`. An open `all_others` therefore does not open password-protected paths.
    Entry(String, Arc<Paths>),
}

impl Action {
    const ALL: [Self; 9] = [
        Self::Publish,
        Self::Read,
        Self::Playback,
        Self::Api,
        Self::Metrics,
        Self::Pprof,
        Self::Ptz,
        Self::Talk,
        Self::Data,
    ];

    /// The inverse of [`Self::as_str`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.as_str() == name)
    }

    /// Whether a permission's `path` limits it.
    pub const fn has_path(self) -> bool {
        !matches!(self, Self::Api | Self::Metrics | Self::Pprof)
    }

    /// Whether a link can grant it.
    pub const fn is_linkable(self) -> bool {
        matches!(self, Self::Publish | Self::Read | Self::Playback)
    }

    /// Whether MediaMTX lacks it, so that an endpoint may not expect it.
    pub const fn is_own_to_weft(self) -> bool {
        matches!(self, Self::Ptz | Self::Talk | Self::Data)
    }

    /// Its name in files, tokens and requests to an endpoint.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Publish => "publish",
            Self::Read => "read",
            Self::Playback => "playback",
            Self::Api => "api",
            Self::Metrics => "metrics",
            Self::Pprof => "pprof",
            Self::Ptz => "ptz",
            Self::Talk => "talk",
            Self::Data => "data",
        }
    }
}

impl AccessRule {
    /// Whether both the network and one of the permissions match.
    pub fn allows(&self, access: &Access<'_>) -> bool {
        self.covers(access.address) && self.permissions.iter().any(|permission| permission.allows(access))
    }

    /// Whether the rule applies to this address.
    pub fn covers(&self, address: IpAddr) -> bool {
        self.networks.is_empty() || self.networks.iter().any(|network| network.contains(address))
    }

    /// Whether it has the networks of the default user, and perhaps others.
    pub fn has_default_networks(&self) -> bool {
        lists_private_networks(&self.networks)
    }

    /// Whether it applies to all addresses, or to all that the default user has.
    pub(crate) fn is_default_or_wider(&self) -> bool {
        self.networks.is_empty() || self.has_default_networks()
    }

    /// Whether it allows the action on all paths.
    pub(crate) fn is_blanket(&self, action: Action) -> bool {
        self.permissions.iter().any(|one| one.action == action && one.paths.is_everything())
    }

    pub(crate) fn limited_to(&self, action: Action) -> Self {
        let permissions = self.permissions.iter().filter(|permission| permission.action == action).cloned().collect();
        Self { networks: self.networks.clone(), permissions }
    }

    pub(crate) fn revoke(&mut self, action: Action) {
        self.permissions.retain(|permission| permission.action != action);
    }

    /// Whether the rule allows the action on at least one path.
    pub fn mentions(&self, action: Action) -> bool {
        self.permissions.iter().any(|permission| permission.action == action)
    }
}

impl Permission {
    /// Reads `{action, path}`. Strict, because a misspelled `path` would allow all paths.
    pub fn parse(record: &Json) -> Result<Self, String> {
        let fields = record.as_object().ok_or("a permission is a map like `{action: read, path: cam}`")?;
        if let Some(unknown) = fields.keys().find(|field| !["action", "path"].contains(&field.as_str())) {
            return Err(format!("a permission has `action` and `path`, not `{}`", sanitize(unknown)));
        }
        let (name, names) = (record["action"].as_str().unwrap_or_default(), Action::ALL.map(Action::as_str));
        let action = Action::from_name(name).ok_or_else(|| {
            let hint = suggestion(name, names);
            format!("`action` expects one of {}, found `{}`{hint}", names.join(", "), sanitize(name))
        })?;
        let paths = match &record["path"] {
            Json::Null => PathPattern::All,
            Json::String(path) => PathPattern::parse(path)?,
            _ => return Err("`path` expects one name, or `~` and a regular expression".into()),
        };
        Ok(Self { action, paths })
    }

    /// If the action concerns no path but the permission names one, describes the effect of that.
    pub fn ignored_path(&self, mode: IncompleteEntries) -> Option<String> {
        if self.action.has_path() || self.paths.is_everything() {
            return None;
        }
        let action = self.action.as_str();
        if mode == IncompleteEntries::GrantNothing {
            return Some(format!(
                "`action: {action}` cannot be limited to a `path`, so this permission grants nothing"
            ));
        }
        let effect = match self.action {
            Action::Api => "is a full administrator, who can watch, change and delete everything",
            Action::Metrics => "reads the metrics of all paths",
            _ => "reads all profiles",
        };
        Some(format!("`path` has no effect with `action: {action}`: whoever has that permission {effect}"))
    }

    /// Whether it grants its action at all.
    pub fn is_effective(&self, mode: IncompleteEntries) -> bool {
        mode == IncompleteEntries::Unrestricted || self.ignored_path(mode).is_none()
    }

    /// Its path, if that looks like a pattern but matches nothing.
    pub(super) fn wildcard_name(&self) -> Option<&str> {
        match &self.paths {
            PathPattern::Exact(name) if self.action.has_path() && name.contains('*') => Some(name),
            _ => None,
        }
    }

    /// Its `path`, or the name of the entry that it comes from.
    pub(crate) fn path_text(&self) -> String {
        match &self.paths {
            PathPattern::All => String::new(),
            PathPattern::Exact(name) | PathPattern::Entry(name, _) => name.clone(),
            PathPattern::Regex(expression) => format!("~{}", expression.as_str()),
        }
    }

    /// Whether it allows its action on this path.
    pub(crate) fn covers(&self, path: &PathName) -> bool {
        self.action.has_path() && self.paths.matches(path)
    }

    /// Whether the action and path match. The enclosing rule checks the address.
    pub fn allows(&self, access: &Access<'_>) -> bool {
        self.action == access.action && access.path.is_none_or(|path| self.paths.matches(path))
    }
}

impl PathPattern {
    fn parse(text: &str) -> Result<Self, String> {
        match text.strip_prefix('~') {
            Some(expression) => pattern::compile(expression)
                .map(Self::Regex)
                .map_err(|_| format!("`{}` is not a regular expression", sanitize(text))),
            None if text.is_empty() => Ok(Self::All),
            None => Ok(Self::Exact(text.to_owned())),
        }
    }

    fn is_everything(&self) -> bool {
        match self {
            Self::All => true,
            Self::Regex(expression) => matches!(expression.as_str(), ".*" | "^.*$"),
            Self::Entry(name, paths) => is_catch_all(name) && paths.iter().len() == 1,
            Self::Exact(_) => false,
        }
    }

    fn matches(&self, path: &PathName) -> bool {
        match self {
            Self::All => true,
            Self::Exact(name) => name == path.as_str(),
            Self::Regex(expression) => expression.is_match(path.as_str()),
            Self::Entry(name, paths) => paths.lookup(path).is_some_and(|(found, _)| found == name),
        }
    }
}

impl PartialEq for PathPattern {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::All, Self::All) => true,
            // A change to other entries shows up in the rules built from those entries.
            (Self::Exact(a), Self::Exact(b)) | (Self::Entry(a, _), Self::Entry(b, _)) => a == b,
            (Self::Regex(a), Self::Regex(b)) => a.as_str() == b.as_str(),
            _ => false,
        }
    }
}

/// Whether this is the source address of local programs that connect to `localhost`.
pub fn is_localhost(address: IpAddr) -> bool {
    address.to_canonical() == Ipv4Addr::LOCALHOST || address == Ipv6Addr::LOCALHOST
}
