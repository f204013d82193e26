//! Builds the [`AuthConfig`] from the layers.
//!
//! A revision that the cluster has committed must be applied even if it has errors. An invalid entry is therefore
//! skipped entirely, which can only remove permissions.

use std::sync::Arc;

use hyper::header::HeaderName;
use serde_json::{Value as Json, json};
use url::Url;
use weft_base::text::sanitize;

use super::permission::PathPattern;
use super::{
    AccessRule, Action, AuthConfig, AuthMethod, AuthServerConfig, EndpointConfig, IncompleteEntries, IssuerConfig,
    Permission, RoleConfig, StoredSecret, UserConfig,
};
use crate::keys::catch_all::is_catch_all;
use crate::keys::key_set::KeySet;
use crate::keys::layers::{Layers, Setting};
use crate::keys::{self, compatibility};
use crate::settings::paths::Paths;
use crate::settings::{rules, sources};
use crate::syntax::error::{Origin, Problem};
use crate::syntax::network::{IpRange, PRIVATE_NETWORKS};
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::user_list::{StoredUser, UserList};
use crate::syntax::value::Value;

/// Returns the configuration, without links and logins, and the problems of the entries that were skipped.
pub(crate) fn read(layers: &Layers, paths: &Paths) -> (AuthConfig, Vec<Problem>) {
    let keys = KeySet::of(&keys::GLOBAL, &[&layers.global]);
    let is_api_explicit = keys.is_set("api") && keys.bool("api");
    let incomplete_entries =
        if compatibility::is_on(layers) { IncompleteEntries::Unrestricted } else { IncompleteEntries::GrantNothing };
    let mut reader = AuthReader {
        layers,
        keys,
        incomplete_entries,
        problems: Vec::new(),
        users_without_password: Vec::new(),
        has_lost_administrator: false,
    };
    let (mut anonymous, method) = match reader.keys.text("authMethod").as_str() {
        // A newer release may have committed a value that this one cannot read. Using the default would fail open.
        _ if layers.refused.iter().any(|key| restricts_access(key)) => {
            (Vec::new(), AuthMethod::Internal(Arc::default()))
        }
        "http" => (reader.exclusions("authHTTPExclude"), reader.endpoint()),
        "jwt" => (reader.exclusions("authJWTExclude"), AuthMethod::Jwt(reader.issuers())),
        _ => reader.users(paths),
    };
    let mut first_users = Arc::default();
    if reader.keys.bool("authInternalUsersFirst") && !matches!(method, AuthMethod::Internal(_)) {
        let entries = reader.user_entries();
        let (rules, users) = reader.apply(entries);
        first_users = users;
        // Sample files spell out the default entry, and the API stores it. It would admit clients before the method runs.
        anonymous.extend(rules.into_iter().filter(|rule| !rule.is_default_or_wider()));
    }
    let has_first_issuers = reader.keys.bool("authJWTFirst") && matches!(method, AuthMethod::Http(_));
    let first_issuers = if has_first_issuers { reader.issuers() } else { Vec::new() };
    let issuers = if let AuthMethod::Jwt(issuers) = &method { issuers } else { &first_issuers };
    let (roles, token_header) =
        if issuers.is_empty() { (Vec::new(), None) } else { (reader.roles(issuers), reader.token_header()) };
    let ignored_paths = ignored_paths(&reader.keys, incomplete_entries);
    let proofs_at_core = layers.edge.as_ref().map(|edge| edge.accepts_proofs);
    let config = AuthConfig {
        anonymous,
        method,
        first_users,
        first_issuers,
        roles,
        token_header,
        links: Vec::new(),
        logins: Vec::new(),
        is_api_explicit,
        proofs_at_core,
        has_user_list: reader.keys.is_set("authInternalUsers"),
        ignored_paths,
        users_without_password: reader.users_without_password,
        incomplete_entries,
        has_lost_administrator: reader.has_lost_administrator,
        has_skipped_entries: !reader.problems.is_empty(),
        precaution: None,
    };
    (config, reader.problems)
}

/// Finds the permissions in use that have a `path` although their action has none.
fn ignored_paths(keys: &KeySet, mode: IncompleteEntries) -> Vec<(&'static str, String)> {
    let method = keys.text("authMethod");
    let mut found = Vec::new();
    let mut check = |key: &'static str, number: usize, record: &Json| {
        let permissions = record["permissions"].as_array().map_or(std::slice::from_ref(record), Vec::as_slice);
        let has_path = |one: &Json| one["action"].as_str().and_then(Action::from_name).is_some_and(Action::has_path);
        let parsed = permissions.iter().filter(|one| !has_path(one)).flat_map(Permission::parse);
        for warning in parsed.filter_map(|permission| permission.ignored_path(mode)) {
            // A name may be hashed, and is then as secret as a password.
            let name = record["user"].as_str().filter(|name| !name.contains(':'));
            let user = name.map(|name| format!(" (user `{}`)", sanitize(name))).unwrap_or_default();
            found.push((key, format!("entry {number} of `{key}`{user}: {warning}")));
        }
    };
    if method == "internal" || keys.bool("authInternalUsersFirst") {
        let has_only_path_actions = |entry: &UserEntry| entry.rule().permissions.iter().all(|it| it.action.has_path());
        for (number, user) in (1..).zip(keys.users().iter()) {
            // Reading the JSON of thousands of users would take long, and few of them have such an action.
            if !user.parsed().as_ref().is_ok_and(has_only_path_actions) {
                check(keys::USERS, number, user);
            }
        }
    }
    let lists = [
        ("authHTTPExclude", method == "http"),
        ("authJWTExclude", method == "jwt"),
        ("authJWTRoles", accepts_jwts(keys)),
    ];
    for (key, _) in lists.into_iter().filter(|(_, is_used)| *is_used) {
        for (number, record) in (1..).zip(keys.records(key).iter()) {
            check(key, number, record);
        }
    }
    found.dedup();
    found
}

/// Whether the keys for JWTs are in use.
pub(super) fn accepts_jwts(keys: &KeySet) -> bool {
    let method = keys.text("authMethod");
    method == "jwt" || method == "http" && keys.bool("authJWTFirst")
}

/// Whether the access rules depend on `paths`, because some have deprecated credentials.
pub(crate) fn depends_on_paths(layers: &Layers) -> bool {
    let is_refused = |(_, keys): &(_, [&str; 3])| keys.iter().any(|key| layers.refused.contains(key));
    path_credentials(layers).is_some() || PATH_KEYS.iter().any(is_refused)
}

/// The first of a path's deprecated credentials that has a value.
pub(super) fn path_credentials(layers: &Layers) -> Option<(&'static str, &Setting)> {
    let levels = layers.paths.values().map(|path| &path.values).chain([&layers.path_defaults]);
    let is_empty = |value: &Value| *value == Value::Text(String::new()) || *value == Value::List(Vec::new());
    let mut settings = levels.flatten().map(|(key, setting)| (*key, setting));
    settings.find(|(key, setting)| PATH_KEYS.iter().any(|(_, keys)| keys.contains(key)) && !is_empty(&setting.value))
}

/// Explains why all or part of `authInternalUsers` has no effect with an endpoint or JWTs.
pub(super) fn ignored_users(keys: &KeySet) -> Option<&'static str> {
    let entries = if keys.text("authMethod") == "internal" { Vec::new() } else { parse_users(&keys.users()) };
    if entries.is_empty() || is_default_list(&entries) {
        None
    } else if !keys.bool("authInternalUsersFirst") {
        Some(
            "`authInternalUsers` has no effect with this `authMethod`: write `authInternalUsersFirst: yes` to use both",
        )
    } else {
        let is_open = |entry: &UserEntry| matches!(entry, UserEntry::Anybody(rule) if rule.networks.is_empty());
        let message =
            "`user: any` without `ips` has no effect with this `authMethod`: use `authHTTPExclude` or `authJWTExclude`";
        entries.iter().any(is_open).then_some(message)
    }
}

fn parse_users(users: &UserList) -> Vec<UserEntry> {
    users.iter().flat_map(StoredUser::parsed).cloned().collect()
}

/// Whether the entries are Weft's or MediaMTX's default, which configures nothing.
fn is_default_list(entries: &[UserEntry]) -> bool {
    compatibility::default_user_lists().iter().any(|default| entries == parse_users(default))
}

fn restricts_access(key: &str) -> bool {
    ["authMethod", "authInternalUsers", "authJWTIssuer", "authJWTAudience"].contains(&key)
        || PATH_KEYS.iter().any(|(_, keys)| keys.contains(&key))
}

struct AuthReader<'a> {
    layers: &'a Layers,
    keys: KeySet,
    incomplete_entries: IncompleteEntries,
    problems: Vec<Problem>,
    users_without_password: Vec<UserConfig>,
    has_lost_administrator: bool,
}

/// The meaning of an entry of `authInternalUsers`.
#[derive(Clone, PartialEq)]
pub(crate) enum UserEntry {
    Anybody(AccessRule),
    Named(UserConfig),
}

impl AuthReader<'_> {
    fn users(&mut self, paths: &Paths) -> (Vec<AccessRule>, AuthMethod) {
        let mut entries = self.user_entries();
        let is_default = is_default_list(&entries);
        if let Some((key, setting)) = path_credentials(self.layers) {
            if is_default {
                // A path without credentials admits the same networks as the entry that it replaces.
                let is_private = matches!(&entries[0], UserEntry::Anybody(rule) if rule.has_default_networks());
                // Of the defaults, keep only this machine's access to the API.
                entries.retain(|entry| matches!(entry, UserEntry::Anybody(rule) if rule.mentions(Action::Api)));
                entries.extend(self.users_of_paths(paths, is_private));
            } else {
                let message = format!("`{key}` cannot be used beside `authInternalUsers`: move it there");
                self.problems.push(Problem::new(&setting.origin, message));
            }
        }
        let (mut anonymous, users) = self.apply(entries);
        if is_default {
            // The default is MediaMTX's, but Weft has always accepted the whole loopback network.
            let local = anonymous.iter_mut().filter(|rule| rule.mentions(Action::Api));
            local.for_each(|rule| rule.networks.extend(IpRange::parse("127.0.0.0/8")));
        }
        (anonymous, AuthMethod::Internal(users))
    }

    /// Returns the rules for anonymous clients and the named users, without what incomplete entries fail to grant.
    fn apply(&mut self, entries: Vec<UserEntry>) -> (Vec<AccessRule>, Arc<[UserConfig]>) {
        let mut anonymous = Vec::new();
        let mut users = Vec::new();
        for entry in entries {
            match entry {
                UserEntry::Anybody(rule) => anonymous.push(self.effective(rule)),
                UserEntry::Named(user) => {
                    if user.password.is_none() {
                        self.users_without_password.push(user.clone());
                    }
                    if user.password.is_none() && self.incomplete_entries == IncompleteEntries::GrantNothing {
                        self.has_lost_administrator |= user.rule.mentions(Action::Api);
                    } else {
                        users.push(UserConfig { rule: self.effective(user.rule), ..user });
                    }
                }
            }
        }
        (anonymous, users.into())
    }

    fn effective(&mut self, mut rule: AccessRule) -> AccessRule {
        let was_administrator = rule.mentions(Action::Api);
        rule.permissions.retain(|permission| permission.is_effective(self.incomplete_entries));
        self.has_lost_administrator |= was_administrator && !rule.mentions(Action::Api);
        rule
    }

    /// Creates a publish user and a read user for each entry of `paths`.
    fn users_of_paths(&mut self, paths: &Paths, is_private: bool) -> Vec<UserEntry> {
        let (shared, mut entries) = (Arc::new(paths.clone()), Vec::new());
        for (name, _) in paths.iter() {
            let layer = self.layers.paths.get(name);
            let levels = layer.map(|layer| &layer.values).into_iter().chain([&self.layers.path_defaults]);
            let keys = KeySet::of(&keys::PATH, &levels.collect::<Vec<_>>());
            let pattern = match name.starts_with('~') || is_catch_all(name) {
                true => PathPattern::Entry(name.to_owned(), shared.clone()),
                false => PathPattern::Exact(name.to_owned()),
            };
            for (actions, [user, pass, ips]) in PATH_KEYS {
                let permissions = actions.iter().map(|&action| Permission { action, paths: pattern.clone() });
                let user_name = non_empty(keys.text(user)).unwrap_or_else(|| ANY_USER.to_owned());
                let record = json!({"user": user_name, "pass": keys.text(pass), "ips": keys.texts(ips)});
                match UserEntry::with_permissions(&record, permissions.collect()) {
                    Ok(UserEntry::Anybody(rule)) if is_private && rule.networks.is_empty() => {
                        entries.push(UserEntry::Anybody(AccessRule { networks: PRIVATE_NETWORKS.to_vec(), ..rule }));
                    }
                    Ok(entry) => entries.push(entry),
                    Err(why) => self.problems.push(Problem::new(
                        layer.map_or(&Origin::Default, |layer| &layer.origin),
                        format!("`{user}`, `{pass}` and `{ips}` of path `{name}`: {why}"),
                    )),
                }
            }
        }
        entries
    }

    fn exclusions(&mut self, key: &str) -> Vec<AccessRule> {
        let permissions = self.each(key, Permission::parse);
        vec![self.effective(AccessRule { networks: Vec::new(), permissions })]
    }

    fn endpoint(&mut self) -> AuthMethod {
        let Some(server) = self.server(["authHTTPAddress", "authHTTPFingerprint"]) else {
            return AuthMethod::Internal(Arc::default());
        };
        AuthMethod::Http(EndpointConfig {
            server,
            cache_duration: self.keys.duration("authHTTPCacheDuration"),
            recheck_interval: Some(self.keys.duration("authHTTPRecheckInterval")).filter(|every| !every.is_zero()),
            listed_paths: self.keys.int("authHTTPListedPaths") as usize,
            has_stream_keys: self.keys.bool("authHTTPStreamKeys"),
            decides_camera_actions: self.keys.bool("authHTTPCameraActions"),
        })
    }

    fn issuers(&mut self) -> Vec<IssuerConfig> {
        let keys = self.keys.clone();
        let mode = self.incomplete_entries;
        let mut issuers = self.each("authJWTIssuers", |record| {
            let jwks = server(["jwks", "fingerprint"], [text(record, "jwks")?, text(record, "fingerprint")?])?;
            let name =
                non_empty(text(record, "issuer")?).ok_or("`issuer` is missing: write the `iss` of its tokens")?;
            Ok(issuer(&keys, mode, jwks, name, text(record, "audience")?, text(record, "claimKey")?))
        });
        if keys.records("authJWTIssuers").is_empty() || !keys.text("authJWTJWKS").is_empty() {
            let jwks = self.server(["authJWTJWKS", "authJWTJWKSFingerprint"]);
            let name = keys.text("authJWTIssuer");
            issuers.extend(jwks.map(|jwks| issuer(&keys, mode, jwks, name, String::new(), String::new())));
        }
        issuers
    }

    fn roles(&mut self, issuers: &[IssuerConfig]) -> Vec<RoleConfig> {
        let main_issuer = self.keys.text("authJWTIssuer");
        let mut roles = self.each("authJWTRoles", |record| RoleConfig::parse(record, &main_issuer, issuers));
        for role in &mut roles {
            role.permissions.retain(|permission| permission.is_effective(self.incomplete_entries));
        }
        roles
    }

    fn token_header(&mut self) -> Option<HeaderName> {
        let key = "authJWTHeader";
        let name = non_empty(self.keys.text(key))?.parse().ok();
        if name.is_none() {
            let message = format!("`{key}` expects the name of one header, like `Cf-Access-Jwt-Assertion`");
            self.problems.push(Problem::new(&rules::origin(self.layers, key), message));
        }
        name
    }

    fn server(&mut self, keys: [&'static str; 2]) -> Option<AuthServerConfig> {
        let origin = rules::origin(self.layers, if self.keys.is_set(keys[0]) { keys[0] } else { "authMethod" });
        let read = server(keys, keys.map(|key| self.keys.text(key)));
        read.map_err(|why| self.problems.push(Problem::new(&origin, why))).ok()
    }

    fn user_entries(&mut self) -> Vec<UserEntry> {
        self.valid(keys::USERS, self.keys.users().iter().map(|user| user.parsed().clone()))
    }

    fn each<T>(&mut self, key: &str, parse: impl Fn(&Json) -> Result<T, String>) -> Vec<T> {
        self.valid(key, self.keys.records(key).iter().map(parse))
    }

    /// Reports and skips the invalid entries of a list.
    fn valid<T>(&mut self, key: &str, entries: impl Iterator<Item = Result<T, String>>) -> Vec<T> {
        let origin = rules::origin(self.layers, key);
        let entry = |(entry, number): (Result<T, String>, usize)| {
            let problem = |why| Problem::new(&origin, format!("entry {number} of `{key}`: {why}"));
            entry.map_err(|why| self.problems.push(problem(why))).ok()
        };
        entries.zip(1..).filter_map(entry).collect()
    }
}

impl StoredUser {
    /// Its meaning, or why it is invalid.
    pub(crate) fn parsed(&self) -> &Result<UserEntry, String> {
        self.parsed_or_init(UserEntry::parse)
    }
}

impl UserEntry {
    pub(crate) const fn rule(&self) -> &AccessRule {
        match self {
            Self::Anybody(rule) | Self::Named(UserConfig { rule, .. }) => rule,
        }
    }

    fn parse(record: &Json) -> Result<Self, String> {
        Self::with_permissions(record, parse_permissions(record)?)
    }

    fn with_permissions(record: &Json, permissions: Vec<Permission>) -> Result<Self, String> {
        let rule = AccessRule { networks: parse_networks(&record["ips"])?, permissions };
        match (text(record, "user")?.as_str(), text(record, "pass")?.as_str()) {
            ("", _) => Err("`user` is missing; write `any` for everybody".into()),
            (ANY_USER, "") => Ok(Self::Anybody(rule)),
            (ANY_USER, _) => Err("a password needs a user with a name other than `any`".into()),
            // An import of an earlier release may have stored it.
            (_, REDACTED) => Err(format!("`pass` is the placeholder {REDACTED}: set the real password")),
            (name, password) => Ok(Self::Named(UserConfig {
                name: StoredSecret::parse(name)?,
                password: (!password.is_empty()).then(|| StoredSecret::parse(password)).transpose()?,
                revision: revision(&[name, password]),
                rule,
            })),
        }
    }
}

/// Parses the `ips` of a user.
pub(crate) fn parse_networks(ips: &Json) -> Result<Vec<IpRange>, String> {
    let expected = "expected a list of addresses like `10.0.0.1` or blocks like `10.0.0.0/8`";
    let parse = |text: &str| IpRange::parse(text).ok_or_else(|| format!("{expected}, found `{}`", sanitize(text)));
    match ips {
        Json::Null => Ok(Vec::new()),
        Json::Array(ips) => ips.iter().map(|ip| parse(ip.as_str().unwrap_or_default())).collect(),
        Json::String(ips) => ips.split_terminator(',').map(parse).collect(),
        _ => Err(expected.into()),
    }
}

pub(super) fn parse_permissions(record: &Json) -> Result<Vec<Permission>, String> {
    match &record["permissions"] {
        Json::Null => Ok(Vec::new()),
        Json::Array(permissions) => permissions.iter().map(Permission::parse).collect(),
        _ => Err("`permissions` expects a list like `[{action: read}]`".into()),
    }
}

fn server(keys: [&'static str; 2], [url, written]: [String; 2]) -> Result<AuthServerConfig, String> {
    let [url_key, fingerprint_key] = keys;
    let url = Url::parse(&url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| format!("`{url_key}` expects a URL that begins with http:// or https://"))?;
    let fingerprint = sources::fingerprint(&written);
    if fingerprint.is_none() && !written.is_empty() {
        return Err(format!("`{fingerprint_key}` expects the 64 hexadecimal digits of a SHA-256"));
    }
    Ok(AuthServerConfig { url, fingerprint, fingerprint_key })
}

/// An empty audience or claim key defaults to the top-level setting.
fn issuer(
    keys: &KeySet,
    incomplete_entries: IncompleteEntries,
    jwks: AuthServerConfig,
    name: String,
    audience: String,
    claim_key: String,
) -> IssuerConfig {
    let audience = non_empty(audience).unwrap_or_else(|| keys.text("authJWTAudience"));
    let claim_key = non_empty(claim_key).unwrap_or_else(|| keys.text("authJWTClaimKey"));
    let revision = revision(&[jwks.url.as_str(), &name, &audience, &claim_key]);
    let refresh = keys.duration("authJWTJWKSRefresh");
    let expiry_ends_sessions = keys.text("authJWTExpiry") == "disconnect";
    IssuerConfig {
        jwks,
        refresh,
        expiry_ends_sessions,
        issuer: non_empty(name),
        audience: non_empty(audience),
        claim_key,
        incomplete_entries,
        revision,
    }
}

/// The [`UserConfig::revision`] of an entry of `authInternalUsers`.
pub(crate) fn login_revision(record: &Json) -> Option<u64> {
    Some(revision(&[&text(record, "user").ok()?, &text(record, "pass").ok()?]))
}

/// Viewers' tokens carry the revision between nodes, so this hash must not change between releases.
pub(super) fn revision(parts: &[&str]) -> u64 {
    let hash = StoredSecret::sha256(&parts.join("\0"));
    u64::from_be_bytes(std::array::from_fn(|at| hash[at]))
}

pub(super) fn text(record: &Json, field: &str) -> Result<String, String> {
    match &record[field] {
        Json::Null => Ok(String::new()),
        Json::String(text) => Ok(text.clone()),
        _ => Err(format!("`{field}` expects a string; put it in quotes")),
    }
}

fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// The user name that matches every client.
const ANY_USER: &str = "any";

/// The deprecated credential keys of a path, and the actions that they protect.
const PATH_KEYS: [(&[Action], [&str; 3]); 2] = [
    (&[Action::Publish], ["publishUser", "publishPass", "publishIPs"]),
    (&[Action::Read, Action::Playback], ["readUser", "readPass", "readIPs"]),
];
