use std::sync::Arc;

use super::*;
use crate::keys::shared::is_shared;
use crate::keys::{Key, PATH};
use crate::settings::auth::{AuthMethod, StoredSecret};
use crate::{Config, Document, EffectiveConfig, LocalConfig, load};

fn derive(yaml: &str, scope: &[&str], owned: &[&str]) -> SharedConfig {
    let shared = crate::testing::shared(yaml);
    let site = EdgeSite {
        name: "shop".into(),
        zone: "north".into(),
        scope: PathScope::parse(&scope.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap(),
        owned: owned.iter().map(|path| name(path)).collect(),
    };
    EdgeProjection { shared: &shared, site: &site, key: &[7; 32], salt: 1, hashes: &PasswordHashes::default() }.derive()
}

/// Applies the settings as an edge does, which must not find fault with them.
fn applied(shared: SharedConfig) -> Config {
    let local = LocalConfig::of(&load::text("edge.yml", "rtspAuthMethods: [basic]").unwrap());
    let document = Document::parse(&Document { whole: Some(shared), ..Document::default() }.text()).unwrap();
    let effective = EffectiveConfig::of(Arc::new(local), 1, document);
    assert_eq!(effective.warnings, []);
    effective.config
}

fn name(path: &str) -> PathName {
    PathName::new(path).unwrap()
}

/// The words that begin with `secret-`, without that.
fn secrets(shared: &SharedConfig) -> String {
    let text = serde_json::to_string(shared).unwrap();
    let words = text.split("secret-").skip(1).map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next().unwrap());
    words.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(" ")
}

#[test]
fn every_shared_key_is_classified() {
    for table in [&*GLOBAL, &*PATH] {
        let is_open = |key: &&Key| is_shared(key) && KeyExposure::of(table, key.name).is_none();
        let open: Vec<_> = table.keys().chain(table.kept()).filter(is_open).map(|key| key.name).collect();
        assert!(open.is_empty(), "decide in `exposure.rs` what an edge gets of {open:?}");
    }
    assert_eq!(KeyExposure::of(&PATH, "keyOfNewerRelease"), None);
}

const PATHS: &str = "
pathDefaults: {runOnOnline: notify secret-default}
paths:
  shop/door: {source: 'rtsp://a:secret-door@10.0.0.2/', sourceNodes: [shop]}
  shop/yard: {source: 'rtmp://10.0.0.3/secret-yard', sourceZone: north}
  shop/feed: {source: 'srt://centre:1?passphrase=secret-feed', forward: [{dest: 'rtmp://cdn/a/secret-feedkey'}]}
  shop/till: {forward: [{dest: 'rtmp://cdn/a/secret-till'}], srtPublishPassphrase: secret-tillphrase}
  bank/door: {source: 'rtsp://a:secret-bank@10.0.0.2/', sourceNodes: [bank], srtReadPassphrase: secret-bankphrase}
  bank/rtp: {source: 'udp+rtp://:5004', rtpSDP: \"v=0\\no=- 0 0 IN IP4 0.0.0.0\\ns=secret-sdp\\nm=audio 0 RTP/AVP 8\\n\"}
  bank/tool: {runOnDemand: run secret-tool, runOnUnDemand: stop secret-stop}
  '~^live/': {forward: [{dest: 'rtmp://cdn/a/secret-live'}]}
  all_others:
";

#[test]
fn owned_path_unlocks_only_the_entry_that_it_uses() {
    let yaml = "
paths:
  live/door: {runOnOnline: notify secret-exact}
  '~^live/d': {runOnOnline: notify secret-first}
  '~^live/d?': {runOnOnline: notify secret-second}
  all_others: {runOnOnline: notify secret-others}
";
    let unlocked = |owned: &[&str]| secrets(&derive(yaml, &["*"], owned));
    assert_eq!(unlocked(&[]), "");
    assert_eq!(unlocked(&["live/door"]), "exact");
    assert_eq!(unlocked(&["live/desk", "live/dock"]), "first");
    assert_eq!(unlocked(&["live/desk", "live/yard", "till"]), "first others second");
}

#[test]
fn limited_edge_gets_only_the_secrets_of_its_own_work() {
    let shared = derive(PATHS, &["shop/*"], &[]);
    assert_eq!(secrets(&shared), "default door till tillphrase yard");
    assert!(!serde_json::to_string(&shared).unwrap().contains("bank"));
    let config = applied(shared);
    assert_eq!(config.path(&name("shop/new")).unwrap().0, "all_others");
    assert!(config.path(&name("bank/door")).is_none() && config.path(&name("other")).is_none());
    assert_eq!(secrets(&derive(PATHS, &[], &[])), "");
}

#[test]
fn unlimited_edge_gets_the_secrets_of_a_path_while_it_owns_it() {
    let shared = derive(PATHS, &["*"], &[]);
    assert_eq!(secrets(&shared), "default door yard");
    assert!(applied(shared).path(&name("bank/tool")).unwrap().1.on_demand().is_some());
    assert_eq!(secrets(&derive(PATHS, &["*"], &["live/a", "shop/till"])), "default door live till yard");
}

#[test]
fn passwords_are_hashed_and_those_of_the_api_withheld() {
    let users = "authInternalUsers:
  - {user: admin, pass: secret-admin, permissions: [{action: api}]}
  - {user: admin, pass: secret-other, permissions: [{action: read}]}
  - {user: twin, pass: secret-admin, permissions: [{action: read}]}
  - {user: clerk, pass: secret-clerk, permissions: [{action: read, path: '~^shop/'}, {action: read, path: bank/door}]}
  - {user: banker, pass: secret-banker, permissions: [{action: read, path: bank/door}]}";
    let shared = derive(users, &["shop/*"], &[]);
    assert_eq!((secrets(&shared), &shared), (String::new(), &derive(users, &["shop/*"], &[])));
    assert!(!serde_json::to_string(&shared).unwrap().contains("bank"));
    let auth = applied(shared).auth;
    let is_at_core: Vec<_> = auth.users().iter().map(|user| user.password == Some(StoredSecret::AtCore)).collect();
    assert_eq!(is_at_core, [true, true, true, false]);
    assert!(matches!(auth.users()[3].password, Some(StoredSecret::Argon2OfSha256(_))) && auth.accepts_proofs());
    assert_eq!(applied(derive(users, &[], &[])).auth.users(), []);

    let changed = applied(derive(&users.replace("secret-", "new-"), &["shop/*"], &[])).auth;
    assert!(auth.users().iter().zip(changed.users()).all(|(old, new)| old.revision != new.revision));
    assert_eq!(secrets(&derive("paths: {cam: {readUser: a, readPass: secret-old}}", &["*"], &[])), "");
}

#[test]
fn servers_are_left_to_core_nodes_unless_local_or_public() {
    let servers = "
hlsCDNSecret: secret-cdn
authMethod: jwt
authJWTJWKS: https://id.example/keys?token=secret-jwks
authJWTAudience: weft
authJWTIssuers: [{issuer: a, jwks: 'https://a.example/keys'}]
webhooks:
  - {url: 'https://hooks.example/secret-one', secret: secret-a}
  - {url: 'https://hooks.example/secret-two', secret: secret-b}
  - {url: 'http://localhost:1/events', secret: secret-c}";
    let shared = derive(servers, &["*"], &[]);
    assert_eq!(secrets(&shared), "");
    let config = applied(shared);
    let AuthMethod::Jwt(issuers) = &config.auth.method else { panic!("the method has changed") };
    assert_eq!(issuers.iter().map(|it| it.jwks.is_at_core()).collect::<Vec<_>>(), [false, true]);
    assert_eq!(config.webhooks.iter().map(|it| it.is_posted_at_core()).collect::<Vec<_>>(), [true, true, false]);
    assert!(config.webhooks.iter().all(|it| it.is_signed_at_core()));

    for (url, is_at_core) in [("https://id.example/auth", true), ("http://127.0.0.1:1/auth", false)] {
        let auth = applied(derive(&format!("authMethod: http\nauthHTTPAddress: {url}"), &["*"], &[])).auth;
        assert!(matches!(auth.method, AuthMethod::Http(endpoint) if endpoint.server.is_at_core() == is_at_core));
    }
}

#[test]
fn roles_of_other_sites_are_withheld() {
    let yaml = "authMethod: jwt
authJWTJWKS: https://id.example/keys
authJWTIssuer: a
authJWTAudience: weft
authJWTHeader: X-Token
authJWTRoles:
- {claim: groups, value: secret-bank, permissions: [{action: read, path: vault}]}
- {claim: groups, value: secret-shop, permissions: [{action: read, path: shop/door}, {action: read, path: secret-safe}]}";
    let shared = derive(yaml, &["shop/*"], &[]);
    assert_eq!(secrets(&shared), "shop");
    let auth = applied(shared).auth;
    assert_eq!((auth.roles.len(), auth.token_header.is_some()), (1, true));
}

#[test]
fn guards_of_other_sites_are_withheld() {
    let yaml = "authInternalUsers:
- {user: secret-bank, permissions: [{action: ptz, path: vault}, {action: talk, path: vault}]}
- {user: secret-shop, permissions: [{action: ptz, path: shop/door}]}";
    assert_eq!(secrets(&derive(yaml, &["shop/*"], &[])), "shop");
}
