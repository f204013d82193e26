//! Tests of the authentication settings in realistic files.

use weft_proto::id::PathName;

use super::*;
use crate::{LoadedConfig, load};

fn loaded(text: &str) -> LoadedConfig {
    load::text("weft.yml", text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn is_open(config: &AuthConfig, action: Action, path: &str, address: &str) -> bool {
    let path = PathName::new(path).ok();
    config.allows_anonymous(&Access { action, path: path.as_ref(), address: address.parse().unwrap() })
}

#[test]
fn default_is_private_media_and_local_api() {
    let config = AuthConfig::from_yaml("api: yes");
    assert_eq!(config.anonymous[0].networks, crate::syntax::network::PRIVATE_NETWORKS);
    for (address, is_private, is_local) in [
        ("127.8.9.1", true, true),
        ("::1", true, true),
        ("::ffff:127.0.0.1", true, true),
        ("192.168.0.9", true, false),
        ("192.0.2.1", false, false),
    ] {
        for action in [Action::Publish, Action::Read, Action::Playback] {
            assert_eq!(is_open(&config, action, "cam", address), is_private, "{address}");
        }
        for action in [Action::Api, Action::Metrics, Action::Pprof] {
            assert_eq!(is_open(&config, action, "", address), is_local, "{address}");
        }
    }
}

#[test]
fn blanket_permission_needs_explicit_api() {
    for file in [
        "authMethod: http\nauthHTTPAddress: http://localhost/\nauthHTTPExclude: [{action: api}, {action: pprof}]",
        "authMethod: jwt\nauthJWTJWKS: http://localhost/\nauthJWTAudience: weft\nauthJWTExclude: [{action: api}]",
        "authInternalUsers: [{user: any, permissions: [{action: api}]}]",
    ] {
        for (more, opens, warning) in [("", false, "only for this machine"), ("api: yes", true, "every host")] {
            let loaded = loaded(&format!("{file}\n{more}"));
            assert!(is_open(&loaded.config.auth, Action::Api, "", "127.0.0.1"));
            assert_eq!(is_open(&loaded.config.auth, Action::Api, "", "192.0.2.1"), opens, "{file} {more}");
            assert!(loaded.warnings[0].message.contains(warning));
        }
    }
    let named = "authInternalUsers: [{user: any, ips: [192.0.2.0/24], permissions: [{action: api}]}]";
    assert!(is_open(&AuthConfig::from_yaml(named), Action::Api, "", "192.0.2.1"));
}

#[test]
fn open_catch_all_keeps_passwords_enforced() {
    let config = AuthConfig::from_yaml(
        "paths:\n  cam: {publishUser: a, publishPass: 1234, readIPs: [10.0.0.0/8]}\n  ~^x: {readUser: b, readPass: c}\n  \
         all:\n    publishUser:\n    publishIPs:\n    readIPs: []\n",
    );
    for (action, path, address, expected) in [
        (Action::Publish, "cam", "10.0.0.1", false),
        (Action::Read, "cam", "10.0.0.1", true),
        (Action::Read, "cam", "192.0.2.1", false),
        (Action::Read, "x1", "10.0.0.1", false),
        (Action::Publish, "other", "fd00::1", true),
        (Action::Publish, "other", "2001:db8::1", false),
        (Action::Api, "", "::1", true),
    ] {
        assert_eq!(is_open(&config, action, path, address), expected, "{action:?} {path} {address}");
    }
}

#[test]
fn mediamtx_list_admits_whom_it_did() {
    let list = format!("authInternalUsers: {}", serde_json::json!(crate::keys::compatibility::default_users(true)));
    for keys in [list.as_str(), "compatibility: mediamtx"] {
        assert!(is_open(&AuthConfig::from_yaml(keys), Action::Publish, "cam", "192.0.2.1"), "{keys}");
        let config =
            AuthConfig::from_yaml(&format!("{keys}\npaths: {{cam: {{readUser: a, readPass: b}}, all_others: }}"));
        assert!(
            is_open(&config, Action::Publish, "cam", "192.0.2.1") && is_open(&config, Action::Read, "x", "192.0.2.1")
        );
        assert!(!is_open(&config, Action::Read, "cam", "10.0.0.1") && config.users()[0].rule.networks.is_empty());
    }
}

#[test]
fn variables_keep_the_default_private() {
    let read = |variables: &[(&str, &str)]| {
        let environment =
            variables.iter().map(|(name, value)| (format!("MTX_AUTHINTERNALUSERS_{name}"), (*value).to_owned()));
        crate::Config::load(&crate::LoadSource { environment: environment.collect(), ..Default::default() })
            .unwrap()
            .config
            .auth
    };
    let appended = read(&[("2_USER", "ann"), ("2_PASS", "x")]);
    assert!(
        is_open(&appended, Action::Read, "cam", "10.0.0.1") && !is_open(&appended, Action::Read, "cam", "192.0.2.1")
    );
    // A user who takes the place of the default one logs in from anywhere, unless a variable says otherwise.
    assert_eq!(read(&[("0_USER", "ann"), ("0_PASS", "x")]).users()[0].rule.networks, []);
    assert_eq!(read(&[("0_USER", "ann"), ("0_PASS", "x"), ("0_IPS", "10.0.0.1")]).users()[0].rule.networks.len(), 1);
}

#[test]
fn deprecated_endpoint_key_selects_http_method() {
    let method = |text| AuthConfig::from_yaml(text).method;
    assert!(matches!(
        method("externalAuthenticationURL: http://localhost/\nauthMethod: internal"),
        AuthMethod::Http(_)
    ));
    assert!(matches!(method("externalAuthenticationURL:\nlogLevel: info"), AuthMethod::Internal(_)));
    assert!(matches!(method("externalAuthenticationURL: ''"), AuthMethod::Internal(_)));
}

#[test]
fn user_revision_is_stable_across_releases() {
    let config = AuthConfig::from_yaml("authInternalUsers: [{user: a, pass: b}]");
    assert!(matches!(config.method, AuthMethod::Internal(users) if users[0].revision == 0x59b2_71ae_1bbc_b1d3));
}

#[test]
fn errors_do_not_reveal_secrets() {
    let user = |fields: &str| format!("authInternalUsers: [{{{fields}}}]");
    for (file, expected) in [
        (user("pass: s3cret"), "`user` is missing"),
        (user("user: any, pass: s3cret"), "other than `any`"),
        (user("user: a, pass: [s3cret]"), "put it in quotes"),
        (user("user: a, pass: 'sha256:s3cret'"), "expects base64"),
        (user("user: a, pass: 'argon2:s3cret'"), "expects a hash like"),
        (user("user: a, pass: 'argon2:$argon2id$v=19$m=4000000,t=3,p=1$c2FsdHNhbHQ$c2FsdHNhbHRzYWx0'"), "at most"),
        (user("user: a, ips: [lan]"), "found `lan`"),
        (user("user: a, permissions: [read]"), "is a map like"),
        (user("user: a, permissions: [{action: raed}]"), "found `raed`"),
        (user("user: a, permissions: [{action: read, paths: cam}]"), "not `paths`"),
        (user("user: a, permissions: [{action: read, path: [a, b]}]"), "one name"),
        (user("user: a, permissions: [{action: read, path: '~('}]"), "not a regular expression"),
        (user("user: a") + "\npaths: {cam: {readUser: a, readPass: s3cret}}", "cannot be used beside"),
        ("paths: {cam: {readPass: s3cret}}".into(), "needs a user"),
        ("authMethod: http".into(), "`authHTTPAddress` expects a URL"),
        ("authMethod: jwt\nauthJWTIssuers: [{jwks: 'http://localhost/'}]".into(), "`issuer` is missing"),
        ("authMethod: jwt\nauthJWTJWKS: http://localhost/\nrtspAuthMethods: [digest]".into(), "`digest` needs"),
    ] {
        let errors = load::text("weft.yml", &file).map(drop).expect_err(&file).to_string();
        assert!(errors.contains(expected) && !errors.contains("s3cret"), "{errors}");
    }
}

#[test]
fn users_beside_an_endpoint_are_opt_in() {
    let file = "authMethod: http\nauthHTTPAddress: http://localhost/\nauthInternalUsers: [{user: a, pass: b}, \
        {user: any, permissions: [{action: read}]}, {user: any, ips: [10.0.0.1], permissions: [{action: read}]}]";
    for (more, users, warning) in
        [("", 0, "authInternalUsersFirst"), ("authInternalUsersFirst: yes", 1, "without `ips`")]
    {
        let LoadedConfig { config, warnings, .. } = loaded(&format!("{file}\n{more}"));
        assert_eq!((config.auth.users().len(), warnings.len()), (users, 1));
        assert!(warnings[0].message.contains(warning), "{warnings:?}");
        assert_eq!(is_open(&config.auth, Action::Read, "cam", "10.0.0.1"), users == 1);
        assert!(!is_open(&config.auth, Action::Read, "cam", "192.0.2.1"));
    }
}

#[test]
fn ignored_restrictions_cause_a_warning() {
    let user = |permission| format!("authInternalUsers: [{{user: staff, pass: b, permissions: [{permission}]}}]");
    let endpoint = "authMethod: http\nauthHTTPAddress: http://localhost/\n";
    for (file, expected) in [
        (
            user("{action: api, path: door}"),
            Some("(user `staff`): `action: api` cannot be limited to a `path`, so this permission grants nothing"),
        ),
        (
            user("{action: metrics, path: '~^door'}") + "\ncompatibility: mediamtx",
            Some("reads the metrics of all paths"),
        ),
        (
            format!("{endpoint}authHTTPExclude: [{{action: pprof, path: door}}]"),
            Some("entry 1 of `authHTTPExclude`: `action: pprof`"),
        ),
        (format!("{endpoint}authHTTPFingerprint: '{}'", "ab".repeat(32)), Some("is not encrypted")),
        (user("{action: api, path: ''}, {action: api, path: '~^.*$'}, {action: read, path: door}"), None),
    ] {
        let warnings = loaded(&file).warnings;
        assert_eq!(warnings.len(), expected.iter().len(), "{file}: {warnings:?}");
        assert!(expected.is_none_or(|expected| warnings[0].message.contains(expected)), "{warnings:?}");
    }
}

#[test]
fn wildcard_in_a_permission_is_reported() {
    let file = "authInternalUsers: [{user: a, pass: x, permissions: [{action: read, path: 'shop/*'}]}]";
    let warnings = load::text("weft.yml", file).unwrap().warnings;
    assert!(warnings.iter().any(|warning| warning.message.contains("`~^shop/.*$`")), "{warnings:?}");
}

#[test]
fn roles_need_a_checked_issuer() {
    let checked = "authJWTIssuer: a\nauthJWTAudience: weft";
    for (keys, role, words) in [
        ("", "claim: groups, value: x", "needs `authJWTIssuer` and `authJWTAudience`"),
        ("authJWTIssuer: a", "claim: groups, value: x", "needs `authJWTIssuer` and `authJWTAudience`"),
        ("authJWTAudience: weft", "claim: groups, value: x", "needs `authJWTIssuer` and `authJWTAudience`"),
        (checked, "claim: groups, value: x, issuer: b", "`b` is in neither"),
        (checked, "claim: groups", "needs `claim` and `value`"),
        (checked, "claim: groups, value: x, permissions: [{action: read, paht: a}]", "not `paht`"),
        ("authJWTHeader: 'X Token'", "claim: groups, value: x", "the name of one header"),
    ] {
        let text = format!("authMethod: jwt\nauthJWTJWKS: http://localhost/\n{keys}\nauthJWTRoles: [{{{role}}}]");
        let errors = load::text("weft.yml", &text).err().map(|errors| errors.to_string()).unwrap_or_default();
        assert!(errors.contains(words), "{text}: {errors}");
    }
}

#[test]
fn jwts_count_beside_an_endpoint_only_if_asked() {
    let keys = "authHTTPAddress: http://localhost/\nauthHTTPStreamKeys: yes\nauthJWTJWKS: http://localhost/\n\
                authJWTIssuer: a\nauthJWTAudience: weft\nauthJWTHeader: X-Token\n\
                authJWTRoles: [{claim: groups, value: 7, permissions: [{action: read}]}]";
    for (method, has_jwts, has_stream_keys) in
        [("http", false, true), ("jwt", true, false), ("http\nauthJWTFirst: yes", true, true)]
    {
        let LoadedConfig { config, warnings, .. } = loaded(&format!("{keys}\nauthMethod: {method}"));
        let auth = config.auth;
        assert_eq!([!auth.issuers().is_empty(), !auth.roles.is_empty(), auth.token_header.is_some()], [has_jwts; 3]);
        assert_eq!(auth.has_stream_keys(), has_stream_keys);
        let is_warned = warnings.iter().any(|warning| warning.message.contains("`authJWTFirst: yes`"));
        assert_eq!(is_warned, !(has_jwts && has_stream_keys), "{method}");
    }
}
