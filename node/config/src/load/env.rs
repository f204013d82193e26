//! Maps environment variables to configuration keys: `WEFT_*`, `MTX_*`, and MediaMTX's older `RTSP_*`.
//!
//! `MTX_LOGLEVEL` is `logLevel`, `MTX_PATHDEFAULTS_MAXREADERS` is `pathDefaults.maxReaders`, `MTX_PATHS_CAM_SOURCE` is
//! `paths.cam.source`, `WEFT_CLUSTER_BOOTSTRAP_EXPECT` is `cluster.bootstrap.expect`. `MTX_AUTHINTERNALUSERS_0_USER` is
//! a field of the first entry of a list.

use super::env_lists::{ListOverride, ListPathSegment};
use crate::keys::{self, Key, KeyTable, Kind};
use crate::syntax::error::suggestion;

/// The meaning of an environment variable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EnvMapping {
    /// Not a configuration variable.
    None,
    /// A dotted key.
    Key(String),
    /// Part of a list.
    Piece(ListOverride),
    /// A path without keys of its own.
    Path(String),
    /// Looks like a configuration variable but has no effect. Holds the warning.
    Ignored(String),
}

/// Interprets a variable. `paths` are the names that are already configured.
pub(crate) fn meaning(variable: &str, value: &str, paths: &[&str]) -> EnvMapping {
    let Some((_, name)) = split_prefix(variable) else { return EnvMapping::None };
    // `WEFT_API` tells the admin commands which node to ask; it is never the `api` key.
    if variable == "WEFT_API" {
        return if value.contains("://") { EnvMapping::None } else { EnvMapping::Ignored(API_HINT.to_owned()) };
    }
    // These stand for flags: of a node, of the admin commands, and of `weft-chaos`.
    let is_of_a_node = matches!(variable, "WEFT_JOIN" | "WEFT_EPHEMERAL");
    let is_of_a_client = variable.starts_with("WEFT_API_") || variable.starts_with("WEFT_CHAOS_");
    if is_of_a_node || is_of_a_client || name == KEY_VARIABLE || is_kubernetes(name) {
        return EnvMapping::None;
    }
    if let Some(key) = dotted(name, paths) {
        return EnvMapping::Key(key);
    }
    // With a value and an underscore, it is more likely to be a misspelt key.
    let is_bare = |upper: &&str| value.is_empty() || !upper.contains('_');
    let bare_path = || name.strip_prefix("PATHS_").filter(is_bare).map(|upper| path_name(upper, paths));
    piece(name, paths).or_else(|| bare_path().map(EnvMapping::Path)).unwrap_or_else(|| {
        let hint = suggestion(name, keys::GLOBAL.keys().map(|key| key.name));
        EnvMapping::Ignored(format!("this variable matches no configuration key; it has no effect{hint}"))
    })
}

/// The precedence of a variable's prefix, and the rest of its name.
pub(crate) fn split_prefix(variable: &str) -> Option<(usize, &str)> {
    let mut prefixes = ["RTSP_", "MTX_", "WEFT_"].into_iter().enumerate();
    prefixes.find_map(|(precedence, prefix)| Some((precedence, variable.strip_prefix(prefix)?)))
}

/// Whether a variable that matches no key was probably meant to restrict access.
pub(crate) fn looks_like_access_control(variable: &str) -> bool {
    let name = split_prefix(variable).map(|(_, name)| name.replace('_', "").to_uppercase()).unwrap_or_default();
    let path_keys = ["PUBLISHUSER", "PUBLISHPASS", "PUBLISHIP", "READUSER", "READPASS", "READIP"];
    ["AUTHINTERNAL", "AUTHMETHOD", "AUTHHTTP", "AUTHJWT", "EXTERNALAUTH"].iter().any(|key| name.starts_with(key))
        || path_keys.iter().any(|key| name.contains(key))
}

/// The dotted key of a variable without its prefix.
fn dotted(name: &str, paths: &[&str]) -> Option<String> {
    if let Some(rest) = name.strip_prefix("PATHDEFAULTS_") {
        named(&keys::PATH, rest).map(|key| format!("pathDefaults.{key}"))
    } else if let Some(rest) = name.strip_prefix("PATHS_") {
        path_key(rest, paths)
    } else if let Some(rest) = name.strip_prefix("CLUSTER_") {
        cluster_key(rest)
    } else {
        named(&keys::GLOBAL, name).map(str::to_owned)
    }
}

/// The variable that holds the key of an encrypted file, without its prefix.
pub(crate) const KEY_VARIABLE: &str = "CONFKEY";

const API_HINT: &str = "WEFT_API is the URL of a node, for the admin commands; for the key `api` use MTX_API";

/// Parses a variable that addresses a list entry. The key ends at the index.
fn piece(name: &str, paths: &[&str]) -> Option<EnvMapping> {
    let number = |text: &str| text.parse::<usize>().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()));
    let pieces: Vec<&str> = name.split('_').collect();
    let (at, first, key, kind) = (1..pieces.len()).find_map(|at| {
        let first = number(pieces[at])?;
        let key = dotted(&pieces[..at].join("_"), paths)?;
        let kind = list_kind(&key)?;
        Some((at, first, key, kind))
    })?;
    let fields: &[&str] = if let Kind::Records(fields) = kind { fields } else { &[] };
    let field =
        |fields: &[&'static str], upper: &str| fields.iter().find(|name| name.eq_ignore_ascii_case(upper)).copied();
    let steps = match pieces[at + 1..] {
        [] if fields.is_empty() => Some(Vec::new()),
        [upper] => field(fields, upper).map(|name| vec![ListPathSegment::Field(name)]),
        // The only list within a list.
        ["PERMISSIONS", at, upper] if fields.contains(&"permissions") => {
            let steps = number(at).zip(field(&["action", "path"], upper));
            steps.map(|(at, name)| {
                vec![ListPathSegment::Field("permissions"), ListPathSegment::At(at), ListPathSegment::Field(name)]
            })
        }
        _ => None,
    };
    Some(match steps {
        Some(steps) => {
            EnvMapping::Piece(ListOverride { key, steps: [vec![ListPathSegment::At(first)], steps].concat() })
        }
        None if fields.is_empty() => {
            EnvMapping::Ignored(format!("an entry of `{key}` is a single string; this has no effect"))
        }
        None => EnvMapping::Ignored(format!("an entry of `{key}` has {}; this has no effect", fields.join(", "))),
    })
}

/// The kind of a dotted key, if it is a list.
pub(crate) fn list_kind(dotted: &str) -> Option<Kind> {
    let name = dotted.rsplit('.').next()?;
    let key = match dotted.split('.').next()? {
        "pathDefaults" | "paths" => keys::PATH.find(name),
        "cluster" => keys::CLUSTER.iter().chain(keys::BOOTSTRAP).find(|key| key.name == name),
        _ => keys::GLOBAL.find(name),
    };
    key.map(|key| key.kind).filter(Kind::is_list)
}

/// Finds a current or deprecated key, ignoring case.
fn named(table: &'static KeyTable, upper: &str) -> Option<&'static str> {
    let old = table.deprecated.iter().map(|old| old.name);
    table.keys().map(|key| key.name).chain(old).find(|name| name.eq_ignore_ascii_case(upper))
}

/// Path names may contain underscores but path keys do not, so the last segment is the key.
fn path_key(rest: &str, paths: &[&str]) -> Option<String> {
    let (upper, key) = rest.rsplit_once('_')?;
    let key = named(&keys::PATH, key)?;
    Some(format!("paths.{}.{key}", path_name(upper, paths)))
}

/// The configured path that a part of a variable's name refers to, or else a new path in lower case.
fn path_name(upper: &str, paths: &[&str]) -> String {
    let same = |name: &&&str| name.replace(|c: char| !c.is_ascii_alphanumeric(), "_").eq_ignore_ascii_case(upper);
    paths.iter().find(same).map_or_else(|| upper.to_lowercase(), |name| (*name).to_owned())
}

fn cluster_key(rest: &str) -> Option<String> {
    let in_table = |table: &'static [Key], upper: &str| {
        let mut keys = table.iter().filter(|key| !matches!(key.kind, Kind::Section(_)));
        keys.find(|key| key.name.eq_ignore_ascii_case(upper)).map(|key| key.name)
    };
    match rest.strip_prefix("BOOTSTRAP_") {
        Some(rest) => in_table(keys::BOOTSTRAP, rest).map(|key| format!("cluster.bootstrap.{key}")),
        None => in_table(keys::CLUSTER, rest).map(|key| format!("cluster.{key}")),
    }
}

/// Kubernetes sets variables for each service in every container, including a service named `weft`.
fn is_kubernetes(name: &str) -> bool {
    name == "PORT" || name.starts_with("PORT_") || name.contains("SERVICE_HOST") || name.contains("SERVICE_PORT")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_map_to_keys() {
        let key = |variable: &str| meaning(variable, "x", &["Cam-1/a", "all_others"]);
        for (variable, dotted) in [
            ("MTX_LOGLEVEL", "logLevel"),
            ("WEFT_DATADIR", "dataDir"),
            ("MTX_PROTOCOLS", "protocols"),
            ("MTX_PATHDEFAULTS_MAXREADERS", "pathDefaults.maxReaders"),
            ("MTX_PATHS_TEST_SOURCE", "paths.test.source"),
            ("MTX_PATHS_MY_CAM_SOURCE", "paths.my_cam.source"),
            ("MTX_PATHS_ALL_OTHERS_RECORD", "paths.all_others.record"),
            ("MTX_PATHS_CAM_1_A_SOURCE", "paths.Cam-1/a.source"),
            ("WEFT_CLUSTER_NODE", "cluster.node"),
            ("WEFT_CLUSTER_BOOTSTRAP_EXPECT", "cluster.bootstrap.expect"),
        ] {
            assert_eq!(key(variable), EnvMapping::Key(dotted.to_owned()), "{variable}");
        }
        for (variable, list, steps) in [
            (
                "MTX_AUTHINTERNALUSERS_0_USER",
                "authInternalUsers",
                vec![ListPathSegment::At(0), ListPathSegment::Field("user")],
            ),
            (
                "MTX_AUTHINTERNALUSERS_12_PERMISSIONS_1_ACTION",
                "authInternalUsers",
                vec![
                    ListPathSegment::At(12),
                    ListPathSegment::Field("permissions"),
                    ListPathSegment::At(1),
                    ListPathSegment::Field("action"),
                ],
            ),
            (
                "MTX_PATHS_CAM_1_A_FORWARD_0_DEST",
                "paths.Cam-1/a.forward",
                vec![ListPathSegment::At(0), ListPathSegment::Field("dest")],
            ),
            ("MTX_RTSPTRANSPORTS_1", "rtspTransports", vec![ListPathSegment::At(1)]),
            ("WEFT_CLUSTER_BOOTSTRAP_PEERS_2", "cluster.bootstrap.peers", vec![ListPathSegment::At(2)]),
        ] {
            assert_eq!(key(variable), EnvMapping::Piece(ListOverride { key: list.to_owned(), steps }), "{variable}");
        }
        let warning = |variable: &str| if let EnvMapping::Ignored(text) = key(variable) { text } else { String::new() };
        assert!(
            warning("MTX_WEBRTCICESERVERS2_0_URI").starts_with("an entry of `webrtcICEServers2` has url, username")
        );
        assert!(warning("MTX_LOGLEVEL_0").starts_with("this variable matches no configuration key"));
        assert_eq!(key("PATH"), EnvMapping::None);
        assert_eq!(key("WEFT_SERVICE_HOST"), EnvMapping::None);
        assert_eq!(key("WEFT_JOIN"), EnvMapping::None);
        assert!(matches!(key("MTX_LOGLEVL"), EnvMapping::Ignored(text) if text.ends_with("did you mean `logLevel`?")));
        assert_eq!(meaning("WEFT_API", "http://a:9997", &[]), EnvMapping::None);
        assert_eq!(key("WEFT_API"), EnvMapping::Ignored(API_HINT.to_owned()));
    }
}
