//! The laws "Round trip" and "Undo", over generated files, variables, flags and API calls.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use serde_json::{Value as Json, json};
use uuid::Uuid;

use super::testing::{TestNode, fields};
use super::users::UserEdit;
use crate::auth::{Action, LinkEdit};
use crate::*;

const PATHS: [&str; 3] = ["door", "shop/till", "123"];
const NAMES: [&str; 2] = ["ann", "bob"];
const DELETE_USER: usize = 9;

/// Variables and flags.
const SUPPLIED: [(&str, &str); 7] = [
    ("WEFT_AUTHINTERNALUSERS_0_PASS", "from-variable"),
    ("WEFT_PATHDEFAULTS_RECORD", "yes"),
    ("WEFT_PATHS_DOOR_SOURCE", "rtsp://u:variable@door/"),
    ("WEFT_HLSCDNSECRET", "cdn"),
    ("paths.extra.maxReaders", "4"),
    ("hlsSegmentCount", "9"),
    ("readTimeout", "90s"),
];

/// A node after some API calls.
#[derive(Debug)]
struct Scenario {
    file: Json,
    supplied: Vec<(&'static str, &'static str)>,
    is_whole: bool,
    calls: Vec<ApiCall>,
}

#[derive(Debug)]
struct ApiCall {
    kind: usize,
    paths: [&'static str; 2],
    keys: Json,
    user: Json,
}

fn any_text() -> impl Strategy<Value = String> {
    let tricky =
        select(vec!["yes", "null", "~", "007", "1e3", "a: b", "#1", " x ", "it's \"so\"", "- a", "[a]", "a\\n"]);
    prop_oneof![tricky.prop_map(str::to_owned), "[ -~ä中\u{85}\u{2028}\n\t]{1,6}"]
}

fn any_path_keys() -> impl Strategy<Value = Json> {
    let keys = vec![
        ("source", json!("rtsp://user:secret@camera/main?pwd=other")),
        ("recordDeleteAfter", json!("36h")),
        ("readerHold", json!("1m30s")),
        ("maxReaders", json!(2)),
        ("record", json!(true)),
        ("srtReadPassphrase", json!("0123456789abc")),
        ("forward", json!([{"dest": "rtmp://b/live#one"}, {"dest": "rtmp://a/live#two", "disabled": true}])),
        ("sourceNodes", json!(["z", "a"])),
    ];
    (subsequence(keys, 0..4), prop::option::of(any_text()))
        .prop_map(|(keys, command)| keys.into_iter().chain(command.map(|it| ("runOnRead", it.into()))).collect())
}

fn any_user() -> impl Strategy<Value = Json> {
    (select(&NAMES[..]), any_text(), select(&PATHS[..])).prop_map(|(name, password, path)| {
        let permissions = ["read", "playback"].map(|action| json!({"action": action, "path": path}));
        json!({"user": name, "pass": password, "permissions": permissions})
    })
}

fn any_calls(most: usize) -> impl Strategy<Value = Vec<ApiCall>> {
    let call = (0..14_usize, [select(&PATHS[..]), select(&PATHS[..])], any_path_keys(), any_user());
    prop::collection::vec(call.prop_map(|(kind, paths, keys, user)| ApiCall { kind, paths, keys, user }), 0..most)
}

fn any_scenario() -> impl Strategy<Value = Scenario> {
    let paths = prop::collection::btree_map(select(&PATHS[..]), any_path_keys(), 0..3);
    let file = (prop::collection::vec(any_user(), 1..3), paths)
        .prop_map(|(users, paths)| json!({"authInternalUsers": users, "paths": paths}));
    (file, subsequence(&SUPPLIED[..], 0..5), any::<bool>(), any_calls(12))
        .prop_map(|(file, supplied, is_whole, calls)| Scenario { file, supplied, is_whole, calls })
}

impl Scenario {
    /// JSON is YAML, except for two line breaks that only YAML knows.
    fn text(&self) -> String {
        self.file.to_string().replace('\u{85}', "\\u0085").replace('\u{2028}', "\\u2028")
    }

    /// Returns `None` if the file is invalid.
    fn run(&self) -> Option<TestNode> {
        let mut node = TestNode::start(&self.text(), &self.supplied).ok()?;
        if self.is_whole {
            node.is_whole = true;
            node.apply(&Edit::Import("first".into(), node.config.shared.clone())).unwrap();
        }
        self.calls.iter().for_each(|call| call.send(&mut node));
        Some(node)
    }
}

impl ApiCall {
    fn send(&self, node: &mut TestNode) {
        let ([path, other], keys) = (self.paths.map(str::to_owned), fields(&self.keys));
        let name = users::name_of(&self.user);
        let first_link = node.config.records.links.first().map(|link| link.id).unwrap_or_default();
        let edit = match self.kind {
            0 => Edit::AddPath(path, keys),
            1 => Edit::PatchPath(path, keys),
            2 => Edit::ReplacePath(path, keys),
            3 => Edit::DeletePath(path),
            4 => Edit::RenamePath(path, other),
            5 => Edit::Defaults(fields(&json!({"record": null, "maxReaders": keys.len()}))),
            6 => Edit::Global(fields(&json!({"hlsSegmentCount": 7 + keys.len()}))),
            7 => Edit::User(UserEdit::Add(Uuid::new_v4(), fields(&self.user))),
            8 => Edit::User(UserEdit::Replace(node.id(name), fields(&self.user))),
            DELETE_USER => Edit::User(UserEdit::Delete(node.id(name))),
            10 => node.share(name, Action::Read, &path),
            11 => node.share("", Action::Playback, &path),
            12 => node.save_login(name),
            _ => Edit::Link(LinkEdit::Revoke(first_link)),
        };
        // Some are invalid.
        let _ = node.apply(&edit);
    }
}

/// The settings as users see them.
fn visible(config: &EffectiveConfig) -> (String, Vec<(Uuid, Json)>, Vec<PathRename>) {
    (config.export(Secrets::Shown), users::shown(config), config.records.renames(&config.shared))
}

/// The requests of a client that sends back all that it has read.
fn echoes(config: &EffectiveConfig) -> Vec<Edit> {
    let mut global = config.shown_global();
    global.extend(config.records.shown());
    let mut edits = vec![Edit::Global(split(config.changed_global(global)).unwrap().0)];
    for secrets in [Secrets::Redacted, Secrets::Shown] {
        edits.push(Edit::Defaults(config.shown_defaults(secrets)));
        for name in config.shared.paths.keys() {
            let shown = config.shown_path(name, secrets).unwrap();
            edits.extend([Edit::ReplacePath, Edit::PatchPath].map(|route| route(name.clone(), shown.clone())));
        }
    }
    edits
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, max_shrink_iters: 300, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn round_trip_changes_nothing(scenario in any_scenario()) {
        let Some(mut node) = scenario.run() else { return Err(TestCaseError::reject("an invalid file")) };
        let (before, revisions) = (node.config.clone(), node.history.len());
        for (secrets, merges) in [(Secrets::Redacted, false), (Secrets::Redacted, true), (Secrets::Shown, false)] {
            let text = before.export(secrets);
            prop_assert_eq!(node.import(&text, merges), Ok(Vec::new()), "{}", text);
        }
        for edit in echoes(&before) {
            prop_assert_eq!(node.apply(&edit), Ok(Vec::new()));
        }
        for after in [&node.config, &node.restarted(&scenario.text(), &node.config.document)] {
            prop_assert_eq!((visible(after), &after.records), (visible(&before), &before.records));
        }
        prop_assert_eq!(node.history.len(), revisions);
        // Another machine gets the same settings from the export alone.
        let copy = TestNode::new(&before.export(Secrets::Shown));
        prop_assert_eq!(copy.config.shared.differences(&before.shared), []);
    }

    #[test]
    fn undo_restores_all_but_ended_credentials(scenario in any_scenario(), calls in any_calls(6), by_import: bool) {
        let Some(mut node) = scenario.run() else { return Err(TestCaseError::reject("an invalid file")) };
        let (before, revision) = (node.config.clone(), node.history.len() - 1);
        calls.iter().for_each(|call| call.send(&mut node));
        let Records { links, logins, renames, .. } = node.config.records.clone();
        if by_import && scenario.supplied.is_empty() {
            node.import(&before.export(Secrets::Shown), false).unwrap();
        } else {
            node.apply(&node.rollback(revision)).unwrap();
            // Footage has been recorded under the names in between, so they lead back to their paths.
            let mut expected = visible(&before);
            let is_reversed = |it: &PathRename| renames.contains(&PathRename { from: it.to.clone(), to: it.from.clone() });
            let mut restored = visible(&node.config);
            for reversed in restored.2.extract_if(.., |rename| is_reversed(rename)) {
                expected.2.retain(|rename| rename.from != reversed.from);
            }
            prop_assert_eq!(restored, expected);
        }
        prop_assert_eq!(node.config.export(Secrets::Shown), before.export(Secrets::Shown));
        prop_assert!(node.config.records.links.iter().all(|link| links.iter().any(|it| it.id == link.id)));
        prop_assert!(node.config.records.logins.iter().all(|login| logins.contains(login)));
    }

    #[test]
    fn file_that_has_agreed_decides_again(scenario in any_scenario(), next in any_scenario()) {
        let mut scenario = Scenario { supplied: Vec::new(), is_whole: false, ..scenario };
        // No edit of the file brings back a user whom the API has deleted.
        scenario.calls.retain(|call| call.kind != DELETE_USER);
        let both = scenario.run().zip(TestNode::start(&next.text(), &[]).ok());
        let Some((mut node, fresh)) = both else { return Err(TestCaseError::reject("an invalid file")) };
        node.reload(&node.config.export(Secrets::Shown));
        prop_assert_eq!(node.config.overridden(), []);
        node.reload(&next.text());
        prop_assert_eq!(node.config.shared.differences(&fresh.config.shared), []);
    }
}

#[test]
fn stale_records_in_a_request_or_a_file_have_no_effect() {
    let mut node = TestNode::new("paths: {door: }");
    node.apply(&node.share("", Action::Read, "door")).unwrap();
    let stale: EditFields = node.config.records.shown().collect();
    node.apply(&Edit::Link(LinkEdit::Revoke(node.config.records.links[0].id))).unwrap();
    assert!(node.config.changed_global(stale.clone()).is_empty());
    let file = Json::from(stale).to_string();
    node.import(&file, true).unwrap();
    node.reload(&file);
    assert_eq!((&node.config.records, node.history.len()), (&Records::default(), 1));
}

#[test]
fn start_without_the_file_ends_no_edit() {
    let file = "pathDefaults: {maxReaders: 1}\npaths: {door: {recordDeleteAfter: 1d}, yard: }";
    let mut node = TestNode::new(file);
    node.apply(&Edit::Defaults(fields(&json!({"maxReaders": null})))).unwrap();
    node.apply(&Edit::PatchPath("door".into(), fields(&json!({"recordDeleteAfter": "90d"})))).unwrap();
    node.apply(&Edit::DeletePath("yard".into())).unwrap();
    let before = node.config.shared.clone();
    node.reload("");
    node.reload(file);
    assert_eq!(node.config.shared, before);
    let overridden: Vec<_> = node.config.overridden().iter().map(|key| key.place.to_string()).collect();
    assert_eq!(overridden, ["pathDefaults.maxReaders", "paths.door.recordDeleteAfter", "paths.yard"]);
}

#[test]
fn added_path_outlives_an_entry_that_never_agreed() {
    let mut node = TestNode::new("paths: {door: }");
    node.apply(&Edit::AddPath("yard".into(), fields(&json!({"source": "rtsp://a/"})))).unwrap();
    let before = node.config.shared.clone();
    node.reload("paths: {door: , yard: {source: 'rtsp://b/'}}");
    node.reload("paths: {door: }");
    assert_eq!(node.config.shared, before);
}

#[test]
fn import_that_mirrors_a_rename_keeps_the_way_to_older_footage() {
    let mut node = TestNode::new("paths: {door: }");
    node.apply(&node.share("", Action::Playback, "door")).unwrap();
    node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
    let records = node.config.records.clone();
    node.import("paths: {gate: , yard: }", false).unwrap();
    assert_eq!((&node.config.records, records.links.len(), records.renames.len()), (&records, 1, 1));
}
