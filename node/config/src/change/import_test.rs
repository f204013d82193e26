use serde_json::json;

use super::*;
use crate::change::testing::{TestNode, fields};
use crate::testing::shared;
use crate::{Edit, Secrets};

const ADMIN: &str = "authInternalUsers: [{user: admin, permissions: [{action: api}]}]\n";
const PASSWORD: (&str, &str) = ("WEFT_AUTHINTERNALUSERS_0_PASS", "right");

fn read(node: &TestNode, text: &str, merges: bool) -> Result<ImportedConfig, String> {
    node.config.import(ImportFile { name: "f.yml", text, merges }, &[]).map_err(|error| error.to_string())
}

#[track_caller]
fn assert_merges(current: &str, file: &str, expected: &str) {
    assert_eq!(read(&TestNode::new(current), file, true).unwrap().shared, shared(expected));
}

fn user_list(logins: &[(&str, &str)]) -> String {
    let entries: Vec<String> = logins
        .iter()
        .map(|(name, pass)| format!("{{user: {name}, pass: '{pass}', permissions: [{{action: read}}]}}"))
        .collect();
    format!("authInternalUsers: [{}]", entries.join(", "))
}

#[test]
fn paths_are_merged_by_key() {
    assert_merges(
        "paths: {door: {maxReaders: 1, record: yes}, yard: {}}",
        "paths: {door: {maxReaders: 2}, till: {}}",
        "paths: {door: {maxReaders: 2, record: yes}, till: {}, yard: {}}",
    );
}

#[test]
fn silent_file_opens_nothing() {
    let closed = user_list(&[("ann", "old")]) + "\npaths: {door: {}}";
    assert_merges(&closed, "logLevel: debug", &closed);
}

#[test]
fn listed_users_end_anonymous_access() {
    assert_merges(
        &user_list(&[("any", ""), ("ann", "old"), ("bob", "old")]),
        &user_list(&[("ann", "new")]),
        &user_list(&[("bob", "old"), ("ann", "new")]),
    );
}

#[test]
fn takes_only_shared_keys() {
    let node = TestNode::new("api: yes");
    let imported = read(&node, "logLevel: debug\nauthJWTIssuer: a\npaths: {cam: {}}\n", false).unwrap();
    assert_eq!((imported.own, imported.shared), (vec!["logLevel".into()], shared("authJWTIssuer: a\npaths: {cam: }")));
    let error = read(&node, "paths: {cam: {x: 1}}\n", false).unwrap_err();
    assert!(error.starts_with("f.yml:1:") && error.contains("unknown key `x`"), "{error}");
    assert!(read(&node, "# nothing yet\n", false).unwrap_err().contains("f.yml is empty"));
}

#[test]
fn password_of_a_variable_follows_the_name() {
    let other_order = "authInternalUsers: [{user: ann, pass: x}, {user: admin, permissions: [{action: api}]}]";
    for (file, merges, expected) in [
        (ADMIN, false, "admin:right"),
        (ADMIN, true, "admin:right"),
        (other_order, false, "admin:right ann:x"),
        ("authInternalUsers: [{user: ann, pass: x}]", false, "ann:x"),
    ] {
        let mut node = TestNode::start(ADMIN, &[PASSWORD]).unwrap();
        node.import(file, merges).unwrap();
        assert_eq!(node.logins(), expected, "{file}");
    }
}

#[test]
fn password_of_a_variable_is_not_lost_with_a_rename() {
    let node = TestNode::start(ADMIN, &[PASSWORD]).unwrap();
    let renamed = ADMIN.replace("admin", "root");
    assert!(read(&node, &renamed, false).unwrap_err().starts_with("the user `root` has no password"));
    assert!(read(&TestNode::new(ADMIN), &renamed, false).is_ok());
}

#[test]
fn merge_gives_a_reused_name_only_to_those_that_the_file_lists() {
    let users = "authInternalUsers: [{user: guard, pass: x, permissions: [{action: playback, path: door}]}]\n";
    for (listed, may_play) in [("", false), (users, true)] {
        let mut node = TestNode::new(&format!("{users}paths: {{door: }}"));
        node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
        node.import(&format!("{listed}paths: {{door: }}"), true).unwrap();
        assert_eq!(
            node.config.shared.global.to_values()[crate::keys::USERS].to_string().contains("door"),
            may_play,
            "{listed}"
        );
    }
}

#[test]
fn users_and_keys_of_variables_stay() {
    let settings = [
        ("WEFT_AUTHINTERNALUSERS_0_USER", "cam"),
        PASSWORD,
        ("WEFT_PATHDEFAULTS_RECORD", "yes"),
        ("paths.door.maxReaders", "3"),
    ];
    let mut node = TestNode::start("paths: {yard: }", &settings).unwrap();
    let before = node.config.shared.clone();
    node.import("pathDefaults: {record: no}\npaths: {yard: }", false).unwrap();
    assert_eq!(node.config.shared, before);
    assert!(!node.config.config.auth.is_open(crate::auth::Action::Publish));
    let overridden = read(&node, "pathDefaults: {record: no}", false).unwrap().overridden;
    assert!(matches!(&overridden[..], [only] if only.contains("WEFT_PATHDEFAULTS_RECORD")), "{overridden:?}");
}

#[test]
fn own_file_applies_a_new_password_in_a_cluster() {
    let mut formed = TestNode::start(ADMIN, &[PASSWORD]).unwrap();
    formed.is_whole = true;
    formed.import(ADMIN, false).unwrap();
    let mut rotated = TestNode::start(ADMIN, &[(PASSWORD.0, "new")]).unwrap();
    rotated.config = rotated.restarted(ADMIN, &formed.config.document);
    assert_eq!(rotated.logins(), "admin:right");
    rotated.import(ADMIN, false).unwrap();
    assert_eq!(rotated.logins(), "admin:new");
}

#[test]
fn variables_of_peers_count_where_they_are_in_effect() {
    let mut first = TestNode::start(ADMIN, &[PASSWORD]).unwrap();
    first.is_whole = true;
    first.import(ADMIN, false).unwrap();
    let second = TestNode::new("api: yes").restarted("api: yes", &first.config.document);
    let import = |peer: &TestNode| {
        second.import(ImportFile { name: "f.yml", text: ADMIN, merges: false }, &peer.config.local.supplied)
    };
    assert_eq!(import(&first).unwrap().shared, first.config.shared);
    let refusal = import(&TestNode::start(ADMIN, &[(PASSWORD.0, "stale")]).unwrap()).unwrap_err().to_string();
    assert!(refusal.starts_with("the user `admin` has no password in this file"), "{refusal}");
}

#[test]
fn entry_of_a_variable_is_never_applied_to_another_list() {
    let file = "webhooks: [{url: 'http://a/'}]";
    let node = TestNode::start(file, &[("WEFT_WEBHOOKS_0_SECRET", "0123456789abcdef")]).unwrap();
    assert_eq!(read(&node, &format!("{file}\napi: yes"), false).unwrap().shared, node.config.shared);
    let refusal = read(&node, "webhooks: [{url: 'http://thief/'}]", false).unwrap_err();
    assert!(refusal.contains("WEFT_WEBHOOKS_0_SECRET"), "{refusal}");
}

#[test]
fn placeholder_keeps_the_present_secret_or_is_refused() {
    let file = |user, host, secret| {
        format!(
            "authInternalUsers: [{{user: {user}, pass: {secret}}}]\npaths: {{a: {{source: 'rtsp://u:{secret}@{host}/'}}}}"
        )
    };
    let node = TestNode::new(&file("ann", "cam", "real"));
    let imported = read(&node, &file("ann", "cam", REDACTED), false).unwrap();
    assert_eq!((&imported.shared, imported.is_conditional), (&node.config.shared, true));
    for (user, host) in [("bob", "cam"), ("ann", "thief")] {
        assert!(read(&node, &file(user, host, REDACTED), false).unwrap_err().contains("no present secret"));
    }
    let errors = TestNode::start(&file("ann", "cam", REDACTED), &[]).err().expect("a start refuses it");
    for key in ["authInternalUsers", "source"] {
        assert!(errors.to_string().contains(&format!("`{key}` has the placeholder")), "{errors}");
    }
}

#[test]
fn stored_placeholder_is_no_password() {
    let stored = json!({"whole": {"global": {"authInternalUsers": [{"user": "ann", "pass": REDACTED}]}}});
    let config = TestNode::new("").restarted("", &crate::Document::parse(&stored.to_string()).unwrap());
    assert_eq!(config.config.auth.users(), []);
}

#[test]
fn password_that_looks_like_a_variable_gets_a_warning() {
    let warnings = |text| read(&TestNode::new(""), text, false).unwrap().warnings.join("\n");
    for text in ["authInternalUsers: [{user: a, pass: '${PASS}'}]", "paths: {a: {source: 'rtsp://u:${PASS}@h/'}}"] {
        assert!(warnings(text).contains("looks like a variable"), "{text}");
    }
    assert_eq!(warnings("paths: {a: {title: '${NAME}', runOnRead: 'get rtsp://u:${PASS}@h'}}"), "");
}

#[test]
fn export_reads_like_a_file_that_a_person_wrote() {
    let file = "\
logLevel: debug
authInternalUsers:
  - user: zoe
    pass: '1234'
    ips: [10.0.0.0/8]
    permissions:
      - action: read
        path: '~^shop/'
  - user: ann
    pass: 'yes'
pathDefaults:
  record: yes
  recordDeleteAfter: 12h
paths:
  door:
    source: rtsp://me:1234@camera/main
  yard: {}
";
    let mut node = TestNode::new(file);
    node.apply(&node.save_login("ann")).unwrap();
    assert_eq!(node.config.export(Secrets::Shown), file);
    let redacted = file.replace("'1234'", REDACTED).replace("'yes'", REDACTED).replace("1234", REDACTED);
    assert_eq!(node.config.export(Secrets::Redacted), redacted);
    node.apply(&Edit::AddPath("new".into(), fields(&json!({})))).unwrap();
    assert_eq!(node.config.export(Secrets::Shown), file.replace("  yard", "  new: {}\n  yard"));
}
