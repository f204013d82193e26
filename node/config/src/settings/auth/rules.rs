//! Cross-checks the authentication keys, and warns about settings that may not do what the operator intends.

use std::time::Duration;

use weft_base::text::sanitize;

use super::read::{accepts_jwts, ignored_users, path_credentials, read};
use super::{Action, AuthMethod, IncompleteEntries};
use crate::keys;
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::settings::model::Config;
use crate::settings::rules::{origin, warn};
use crate::syntax::error::Problem;

/// Adds problems and warnings to the layers.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    if config.auth.has_skipped_entries {
        let (_, problems) = read(layers, &config.paths);
        layers.problems.extend(problems);
    }
    let keys = KeySet::of(&keys::GLOBAL, &[&layers.global]);
    if keys.bool("rtsp") && keys.lists("rtspAuthMethods", "digest") && !config.auth.accepts_proofs() {
        let message = "`digest` needs `authMethod: internal` and users that are not hashed: write `[basic]`";
        layers.problem(&origin(layers, "rtspAuthMethods"), message);
    }
    if keys.bool("rtmpAuthChallenge") && !config.auth.accepts_proofs() {
        let message = "`rtmpAuthChallenge` needs `authMethod: internal` and users that are not hashed";
        layers.problem(&origin(layers, "rtmpAuthChallenge"), message);
    }
    if !config.auth.users_without_password.is_empty() {
        let effect = match config.auth.incomplete_entries {
            IncompleteEntries::GrantNothing => "it cannot log in",
            IncompleteEntries::Unrestricted => "any password is accepted",
        };
        let message = format!("a user has no password, so {effect}; a password that begins with `#` needs quotes");
        warn(layers, "authInternalUsers", &message);
    }
    if config.auth.unchecked_issuers().next().is_some() {
        let message = "tokens that these keys sign for other services are accepted too: set `authJWTIssuer` or \
                       `authJWTAudience`";
        warn(layers, "authJWTJWKS", message);
    }
    if let AuthMethod::Http(endpoint) = &config.auth.method
        && endpoint.recheck_interval.is_some_and(|every| every < Duration::from_secs(1))
    {
        let key = "authHTTPRecheckInterval";
        layers.problem(&origin(layers, key), format!("`{key}` expects 0s, or at least 1s"));
    }
    config.auth.ignored_paths.iter().for_each(|(key, warning)| warn(layers, key, warning));
    wildcard_names(layers, config);
    unused_fingerprints(layers, &keys);
    keys_of_other_methods(layers, &keys);
    open_api(layers, config);
}

fn wildcard_names(layers: &mut Layers, config: &Config) {
    let rules = config.auth.users().iter().map(|user| &user.rule).chain(&config.auth.anonymous);
    let of_rules = rules.flat_map(|rule| &rule.permissions).map(|one| (config.auth.anonymous_key(), one));
    let of_roles = config.auth.roles.iter().flat_map(|role| &role.permissions).map(|one| ("authJWTRoles", one));
    for (key, permission) in of_rules.chain(of_roles) {
        let Some(name) = permission.wildcard_name().map(sanitize) else { continue };
        let pattern = name.replace('*', ".*");
        let message = format!("the permission for `{name}` matches no path: for a pattern, write `~^{pattern}$`");
        warn(layers, key, &message);
    }
}

fn unused_fingerprints(layers: &mut Layers, keys: &KeySet) {
    for (key, address) in [("authHTTPFingerprint", "authHTTPAddress"), ("authJWTJWKSFingerprint", "authJWTJWKS")] {
        if !keys.text(key).is_empty() && keys.text(address).to_ascii_lowercase().starts_with("http://") {
            warn(layers, key, &format!("`{key}` has no effect, because `{address}` is not encrypted: use https://"));
        }
    }
}

fn keys_of_other_methods(layers: &mut Layers, keys: &KeySet) {
    let method = keys.text("authMethod");
    let of_endpoint = [
        ("authHTTPAddress", !keys.text("authHTTPAddress").is_empty()),
        ("authHTTPStreamKeys", keys.bool("authHTTPStreamKeys")),
        ("authHTTPCameraActions", keys.bool("authHTTPCameraActions")),
        ("authJWTFirst", method == "internal" && keys.bool("authJWTFirst")),
    ];
    let of_jwts = [
        ("authJWTJWKS", !keys.text("authJWTJWKS").is_empty()),
        ("authJWTRoles", !keys.records("authJWTRoles").is_empty()),
        ("authJWTHeader", !keys.text("authJWTHeader").is_empty()),
    ];
    let both =
        if method == "internal" { "" } else { "; to use both, write `authMethod: http` and `authJWTFirst: yes`" };
    for (key, _) in of_endpoint.into_iter().filter(|(_, is_set)| *is_set && method != "http") {
        warn(layers, key, &format!("`{key}` has no effect without `authMethod: http`{both}"));
    }
    for (key, _) in of_jwts.into_iter().filter(|(_, is_set)| *is_set && !accepts_jwts(keys)) {
        warn(layers, key, &format!("`{key}` has no effect without `authMethod: jwt`{both}"));
    }
    if let Some(message) = ignored_users(keys) {
        warn(layers, "authInternalUsers", message);
    }
    if let Some((key, setting)) = path_credentials(layers).filter(|_| method != "internal") {
        let warning = Problem::new(&setting.origin, format!("`{key}` has no effect with `authMethod: {method}`"));
        layers.warnings.push(warning);
    }
}

fn open_api(layers: &mut Layers, config: &Config) {
    if !config.api.enabled || !config.auth.is_open(Action::Api) {
        return;
    }
    let key = config.auth.anonymous_key();
    let effect = match config.auth.is_api_explicit {
        true => "with `api: yes`, every host that reaches the API may use it; remove the action to close it",
        false => "this holds only for this machine, unless the configuration also says `api: yes`",
    };
    warn(layers, key, &format!("`{key}` allows the action `api` without credentials: {effect}"));
}
