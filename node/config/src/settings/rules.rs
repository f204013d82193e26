//! Checks constraints between keys.

use super::model::{Config, Mode, PathSource};
use super::sources::{self, SourceConfig};
use super::{auth, listeners};
use crate::keys::PRIVILEGED_IPS;
use crate::keys::catch_all::is_catch_all;
use crate::keys::layers::{Layers, Setting};
use crate::keys::protocols::sections;
use crate::keys::section::{TrustedProxies, Violation};
use crate::limits::TITLE_CHARS_MAX;
use crate::syntax::error::{Origin, Problem};
use crate::syntax::value::{Address, Value};

/// Checks the configuration as a whole, after each key has been validated.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    super::unused::classify_deferred_problems(layers, config);
    protocols(layers, config);
    listeners::check(layers, config);
    client_addresses(layers, config);
    super::acme::check(config).into_iter().for_each(|violation| report(layers, None, violation));
    auth::check(layers, config);
    catch_alls(layers);
    titles(layers, config);
    sources(layers, config);
    passphrases(layers, config);
    super::data::check(layers, config);
    super::filler::check(layers, config);
    super::forward::check(layers, config);
    super::record::check(layers, config);
    super::redirect::check(layers, config);
    super::renditions::check(layers, config);
    super::rewind::check(layers, config);
    super::hooks::check(layers, config);
    super::webhooks::check(layers);
    cluster(layers, config);
    let is_server =
        |text: &str| Address::parse(text).is_some_and(|address| !address.host.is_empty() && !text.contains('/'));
    if config.log.syslog.as_deref().is_some_and(|address| !address.is_empty() && !is_server(address)) {
        layers.problem(
            &origin(layers, "sysLogAddress"),
            "`sysLogAddress` expects a host and port like `logs.example:514`",
        );
    }
    super::unused::warn_of_unserved_keys(layers, config);
}

/// Checks that the `cluster` section has an effect, that its timings agree, and that it lists enough peers.
fn cluster(layers: &mut Layers, config: &Config) {
    if config.mode == Mode::Standalone && layers.global.contains_key("cluster") {
        warn(layers, "cluster", "`mode` is `standalone`: the `cluster` section has no effect");
    }
    if config.cluster.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.expect == 2) {
        let message =
            "`expect` is 2: one of the nodes is the only voter, and the other has no quorum without it; add a witness";
        warn(layers, "cluster", message);
    }
    let timings = &config.cluster.timings;
    let clash = if timings.election_timeout < timings.heartbeat * 4 {
        Some("`electionTimeout` must be at least four times `heartbeat`, or a late packet causes an election")
    } else if timings.down_after < timings.suspect_after {
        Some("`downAfter` must not be shorter than `suspectAfter`")
    } else {
        None
    };
    if let Some(clash) = clash {
        let origin = origin(layers, "cluster");
        layers.problem(&origin, clash);
    }
    if let Some(bootstrap) = &config.cluster.bootstrap
        && bootstrap.peers.len() < bootstrap.expect
    {
        let message = format!("`expect` is {}, but `peers` has {}", bootstrap.expect, bootstrap.peers.len());
        let origin = origin(layers, "cluster");
        layers.problem(&origin, message);
    }
}

/// The origin of a top-level key.
pub(crate) fn origin(layers: &Layers, key: &str) -> Origin {
    layers.global.get(key).map_or(Origin::Default, |setting| setting.origin.clone())
}

pub(crate) fn warn(layers: &mut Layers, key: &str, message: &str) {
    let origin = origin(layers, key);
    layers.warnings.push(Problem::new(&origin, message));
}

/// Checks the rules of each enabled protocol.
fn protocols(layers: &mut Layers, config: &Config) {
    let keys = &config.protocol_keys;
    for violation in sections().filter(|section| section.is_enabled(keys)).flat_map(|section| (section.check)(keys)) {
        if !violation.keys.iter().any(|key| layers.refused.contains(key)) {
            report(layers, None, violation);
        }
    }
}

/// Reports a violation at the first of its keys that is set, either on `path` or at the top level.
pub(crate) fn report(layers: &mut Layers, path: Option<&str>, violation: Violation) {
    let setting = |key: &&str| path.map_or_else(|| layers.global.get(*key), |path| path_setting(layers, path, key));
    let origin = violation.keys.iter().find_map(setting).map_or(Origin::Default, |setting| setting.origin.clone());
    let list = if violation.is_error { &mut layers.problems } else { &mut layers.warnings };
    list.push(Problem::new(&origin, violation.message));
}

fn client_addresses(layers: &mut Layers, config: &Config) {
    let key = "clientAddressHeader";
    let is_set = layers.global.get(key).is_some_and(|setting| setting.value != Value::Text(String::new()));
    if is_set && config.client_address_header.is_none() {
        layers.problem(&origin(layers, key), format!("`{key}` expects the name of one header, like `X-Real-IP`"));
    }
    let proxies = config.declarations().filter_map(|declared| declared.trusted_proxies);
    let privileged = (PRIVILEGED_IPS, config.privileged_networks.clone());
    for (key, ranges) in proxies.map(|TrustedProxies { key, ranges, .. }| (key, ranges)).chain([privileged]) {
        if ranges.is_none() {
            let message = format!("`{key}` expects addresses like `10.0.0.1` or blocks like `10.0.0.0/8`");
            layers.problem(&origin(layers, key), message);
        }
    }
}

fn titles(layers: &mut Layers, config: &Config) {
    for (name, _) in config.paths.records() {
        if let Some(Value::Text(title)) = path_setting(layers, name, "title").map(|setting| &setting.value)
            && (title.chars().count() > TITLE_CHARS_MAX || title.contains(char::is_control))
        {
            let message = format!("path `{name}`: `title` expects one line of at most {TITLE_CHARS_MAX} characters");
            report(layers, Some(name), Violation::error(&["title"], message));
        }
    }
}

/// A passphrase of the wrong length locks all clients out. It is only a warning, because stored configurations may have one.
fn passphrases(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        for key in ["srtPublishPassphrase", "srtReadPassphrase"] {
            if path.protocol_keys.is_set(key) && !(10..=79).contains(&path.protocol_keys.text(key).len()) {
                let message = format!("path `{name}`: clients cannot use `{key}` unless it has 10 to 79 characters");
                report(layers, Some(name), Violation::warning(&[key], message));
            }
        }
    }
}

fn catch_alls(layers: &mut Layers) {
    let mut names = layers.paths.iter().filter(|(name, _)| is_catch_all(name));
    if let (Some((first, _)), Some((second, layer))) = (names.next(), names.next()) {
        let message = format!("`{first}` and `{second}` mean the same; keep one");
        let problem = Problem::new(&layer.origin, message);
        layers.problems.push(problem);
    }
}

/// Stored configurations may have sources with these schemes, which no release has pulled.
const UNSERVED_SCHEMES: &[&str] = &["moq", "moqs", "moqts"];

fn sources(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        let (source, mistake) = match &path.source {
            PathSource::Publisher | PathSource::Redirect => continue,
            PathSource::Pulled(pulled) => {
                pulled_source(layers, name, pulled);
                if let Some((why, setting)) = pulled.standby_conflict().zip(path_setting(layers, name, "sourceStandby"))
                {
                    let problem = Problem::new(&setting.origin, format!("`{name}` cannot have `sourceStandby`: {why}"));
                    layers.problems.push(problem);
                }
                (&pulled.url, sources::mistake(pulled))
            }
            PathSource::NotServed(source) => (source, None),
        };
        let Some((setting, on_demand)) = source_of(layers, name) else { continue };
        let kind = source.split_once("://").map_or(source.as_str(), |(scheme, _)| scheme);
        let is_pulled = matches!(path.source, PathSource::Pulled(_));
        let is_url = is_pulled || source.contains("://") && UNSERVED_SCHEMES.contains(&kind);
        let problem = if !is_url && kind != "rpiCamera" {
            // The value is not quoted, because it may contain a password.
            Some("`source` expects `publisher`, `redirect`, `rpiCamera` or a URL like `rtsp://host/stream`".to_owned())
        } else if (name.starts_with('~') || is_catch_all(name)) && is_url && !on_demand {
            Some(format!("`{name}` matches many paths: with a `source` it needs `sourceOnDemand: yes`"))
        } else {
            mistake
        };
        match problem {
            Some(message) => layers.problems.push(Problem::new(&setting, message)),
            None if is_pulled => {}
            None if kind == "rpiCamera" => {
                let message = format!(
                    "path `{name}` stays empty, because `rpicam-vid` has no secondary stream: give the camera's first \
                     path `transcode` instead"
                );
                layers.warnings.push(Problem::new(&setting, message));
            }
            None => {
                let message = format!("path `{name}` stays empty: write `moqt://` for `{kind}://`");
                layers.warnings.push(Problem::new(&setting, message));
            }
        }
    }
}

/// Checks the keys of a pulled source.
fn pulled_source(layers: &mut Layers, name: &str, source: &SourceConfig) {
    if let Some(Setting { value: Value::Text(text), origin }) = path_setting(layers, name, "sourceFingerprint").cloned()
        && !text.is_empty()
        && source.fingerprint.is_none()
    {
        layers.problem(&origin, "`sourceFingerprint` expects the 64 hexadecimal digits of a SHA-256");
    }
    for violation in (source.kind.check)(&source.protocol_keys) {
        report(layers, Some(name), violation);
    }
}

/// A path's setting for a key, either its own or from `pathDefaults`.
pub(crate) fn path_setting<'a>(layers: &'a Layers, name: &str, key: &str) -> Option<&'a Setting> {
    let own = layers.paths.get(name).map(|layer| &layer.values);
    own.and_then(|values| values.get(key)).or_else(|| layers.path_defaults.get(key))
}

/// Where a path's source was set, and whether it is on demand.
fn source_of(layers: &Layers, name: &str) -> Option<(Origin, bool)> {
    let find = |key: &str| path_setting(layers, name, key);
    let on_demand = find("sourceOnDemand").is_some_and(|setting| setting.value == Value::Bool(true));
    Some((find("source")?.origin.clone(), on_demand))
}
