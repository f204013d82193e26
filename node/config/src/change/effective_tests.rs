//! Edits, revisions and the configuration that results from them.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use serde_json::{Value as Json, json};
use weft_proto::id::PathName;

use crate::*;

fn local(text: &str) -> Arc<LocalConfig> {
    Arc::new(LocalConfig::of(&load::text("weft.yml", text).unwrap_or_else(|errors| panic!("{errors}"))))
}

fn effective(text: &str) -> EffectiveConfig {
    EffectiveConfig::of(local(text), 0, Document::default())
}

fn edit(before: &EffectiveConfig, edit: &Edit, whole: bool) -> Result<EffectiveConfig, EditError> {
    let mut draft = Draft::new(Arc::new(before.clone()));
    draft.accept(draft.prepare(edit)?)?;
    let document = draft.document(whole, RevisionInfo::default());
    Ok(before.followed_by(before.revision + 1, document, Some(draft.touched().clone())))
}

fn fields(value: Json) -> EditFields {
    serde_json::from_value(value).unwrap()
}

fn refused(before: &EffectiveConfig, what: &Edit) -> String {
    edit(before, what, true).map(|_| ()).expect_err("refused").to_string()
}

#[test]
fn source_standby_needs_a_source_that_allows_two_connections() {
    let before = effective("paths: {cam: {source: 'rtsp://a/b', sourceStandby: yes}}\n");
    for (mut keys, cause) in [
        (json!({"source": "rtsp://a/b", "sourceExclusive": true}), "`sourceExclusive`"),
        (json!({"source": "rtsp://a/b", "sourceOnDemand": true}), "`sourceOnDemand`"),
        (json!({"source": "udp+mpegts://:5000"}), "listens"),
        (json!({"source": "srt://:5000?mode=listener"}), "listens"),
    ] {
        keys["sourceStandby"] = true.into();
        let refusal = refused(&before, &Edit::AddPath("x".into(), fields(keys)));
        assert!(refusal.contains("cannot have `sourceStandby`") && refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn edits_are_validated_like_files() {
    let before = effective("paths: {cam: {}}\n");
    let add = |name: &str, value: Json| refused(&before, &Edit::AddPath(name.into(), fields(value)));
    assert_eq!(add("cam", json!({})), "path already exists");
    assert_eq!(add("a/../b", json!({})).split(':').next(), Some("`a/../b` cannot be a path"));
    assert_eq!(add("x", json!({"maxReader": 1})), "unknown key `maxReader`; did you mean `maxReaders`?");
    assert!(add("x", json!({"maxReaders": "1"})).starts_with("`maxReaders` expects a whole number"));
    assert!(add("x", json!({"source": 5})).starts_with("`source` expects a string"));
    assert!(add("x", json!({"source": "nonsense"})).starts_with("`source` expects `publisher`"));
    assert!(add("~^x", json!({"source": "rtsp://a/b"})).contains("needs `sourceOnDemand: yes`"));
    assert!(add("x", json!({"maxReader": null})).starts_with("unknown key"));
    let patch = |value| refused(&before, &Edit::PatchPath("gone".into(), fields(value)));
    assert_eq!(patch(json!({})), "path configuration not found");
    assert_eq!(refused(&before, &Edit::DeletePath("gone".into())), "path configuration not found");
}

#[test]
fn paths_are_added_patched_replaced_and_deleted() {
    for whole in [false, true] {
        let before = effective("pathDefaults: {maxReaders: 3}\npaths: {cam: {readerHold: 1s}}\n");
        let add = Edit::AddPath("new".into(), fields(json!({"source": "rtsp://u:p@a/b", "name": "new"})));
        let added = edit(&before, &add, whole).unwrap();
        let (_, path) = added.config.paths.iter().find(|(name, _)| *name == "new").unwrap();
        assert!(matches!(&path.source, PathSource::Pulled(source) if source.url == "rtsp://u:p@a/b"));
        assert_eq!(path.max_readers, Some(3));
        let shown = added.shown_path("new", Secrets::Redacted).unwrap();
        assert_eq!((&shown["source"], &shown["readerHold"]), (&json!("rtsp://u:<redacted>@a/b"), &json!("10s")));
        // The API's output can be written back.
        let again = edit(&added, &Edit::ReplacePath("new".into(), shown), whole).unwrap();
        assert_eq!(again.shared.paths["new"].values()["source"], "rtsp://u:p@a/b");
        let patch = Edit::PatchPath("cam".into(), fields(json!({"maxReaders": 7, "readerHold": null})));
        let patched = edit(&added, &patch, whole).unwrap();
        assert_eq!(serde_json::to_value(&patched.shared.paths["cam"]).unwrap(), json!({"maxReaders": 7}));
        let defaults = edit(&patched, &Edit::Defaults(fields(json!({"maxReaders": 9}))), whole).unwrap();
        assert_eq!(defaults.shown_defaults(Secrets::Redacted)["maxReaders"], 9);
        let gone = edit(&defaults, &Edit::DeletePath("cam".into()), whole).unwrap();
        assert_eq!(gone.shared.paths.keys().collect::<Vec<_>>(), ["new"]);
        assert_eq!(gone.document.write.changed, ["paths.cam", "paths.cam.maxReaders"]);
    }
}

#[test]
fn whole_document_overrides_shared_file_keys() {
    let before = effective("logLevel: debug\nhlsVariant: fmp4\npaths: {cam: {}}\n");
    let set = Edit::Global(fields(json!({"hlsSegmentDuration": "2s"})));
    let whole = edit(&before, &set, true).unwrap();
    let other =
        EffectiveConfig::of(local("logLevel: warn\nhlsVariant: mpegts\npaths: {other: {}}\n"), 1, whole.document);
    assert_eq!(other.shown_global()["hlsVariant"], "fmp4");
    assert_eq!(
        (&other.shown_global()["hlsSegmentDuration"], &other.shown_global()["logLevel"]),
        (&json!("2s"), &json!("warn"))
    );
    let differs: Vec<String> = other.file_differs().into_iter().map(|one| one.key).collect();
    assert_eq!(differs, ["hlsSegmentDuration", "hlsVariant", "paths.cam", "paths.other"]);
}

#[test]
fn overridden_key_is_reported() {
    let before = effective("paths: {cam: {maxReaders: 1}}\n");
    let edited = edit(&before, &Edit::PatchPath("cam".into(), fields(json!({"maxReaders": 2}))), false).unwrap();
    let after = EffectiveConfig::of(local("paths: {cam: {maxReaders: 3, standby: yes}}\n"), 1, edited.document);
    assert!(after.overridden().iter().map(|key| key.place.to_string()).eq(["paths.cam.maxReaders"]));
    assert_eq!(after.shown_path("cam", Secrets::Redacted).unwrap()["maxReaders"], 2);
    assert_eq!(after.shown_path("cam", Secrets::Redacted).unwrap()["standby"], true);
    assert_eq!(after.file_differs(), []);
}

#[test]
fn unset_key_reverts_to_file_value() {
    let before = effective("hlsVariant: fmp4\n");
    let edited = edit(&before, &Edit::Global(fields(json!({"hlsVariant": "mpegts"}))), false).unwrap();
    let back = edit(&edited, &Edit::Global(fields(json!({"hlsVariant": null}))), false).unwrap();
    assert_eq!(
        (edited.shown_global()["hlsVariant"].clone(), back.shown_global()["hlsVariant"].clone()),
        (json!("mpegts"), json!("fmp4"))
    );
    assert!(back.document.edits.is_empty());
}

#[test]
fn unknown_keys_are_skipped_with_warning() {
    let text = r#"{"whole": {"paths": {"cam": {"fromTheFuture": 1, "maxReaders": 2}}}}"#;
    let effective = EffectiveConfig::of(local(""), 7, Document::parse(text).unwrap());
    assert_eq!(effective.config.paths.iter().next().map(|(_, path)| path.max_readers), Some(Some(2)));
    assert!(effective.warnings.iter().any(|warning| warning.message.contains("fromTheFuture")));
    // Edits still work and preserve the unknown key.
    let after = edit(&effective, &Edit::AddPath("new".into(), fields(json!({}))), true).unwrap();
    assert_eq!(after.shared.paths["cam"].values()["fromTheFuture"], 1);
}

#[test]
fn sections_are_shown_without_secrets() {
    let shown =
        effective("cluster: {node: a, join: weft-secret, bootstrap: {expect: 3, peers: [a, b, c]}}\n").shown_global();
    let cluster = &shown["cluster"];
    assert_eq!((&cluster["join"], &cluster["bootstrap"]["expect"]), (&json!("<redacted>"), &json!(3)));
    assert_eq!((&cluster["node"], &cluster["heartbeat"]), (&json!("a"), &json!("40ms")));
}

#[test]
fn unreadable_access_rules_fail_closed() {
    let newer = [r#"{"authMethod": "ldap"}"#, r#"{"authInternalUsers": [{"user": "a", "otp": "1"}]}"#];
    let newer = newer.map(|global| Document::parse(&format!(r#"{{"whole": {{"global": {global}}}}}"#)).unwrap());
    for document in newer.into_iter().chain([Document::closed()]) {
        assert_eq!(EffectiveConfig::of(local("api: yes"), 7, document).config.auth.anonymous, []);
    }
}

fn add(name: &str, keys: Json) -> Edit {
    Edit::AddPath(name.into(), fields(keys))
}

#[test]
fn settings_are_built_on_first_use() {
    let paths: String = (0..600).map(|n| format!("  cam{n}: {{maxReaders: {n}}}\n")).collect();
    let before = effective(&format!("paths:\n{paths}"));
    let max_readers = before.config.path(&PathName::new("cam599").unwrap()).map(|(_, path)| path.max_readers);
    assert_eq!((max_readers, before.config.paths.built()), (Some(Some(599)), 1));
    let after = edit(&before, &add("new", json!({"source": "rtsp://a/b"})), false).unwrap();
    let after = edit(&after, &Edit::Global(fields(json!({"hlsVariant": "fmp4"}))), false).unwrap();
    assert_eq!((after.config.paths.built(), after.config.paths.always_placed().size()), (1, 1), "entries are reused");
}

#[test]
fn rules_between_paths_still_apply() {
    let before = effective("paths: {all_others: {}, '~^a': {}}\n");
    assert!(refused(&before, &add("all", json!({}))).contains("mean the same"));
    let defaults = Edit::Defaults(fields(json!({"source": "rtsp://a/b"})));
    assert!(refused(&before, &defaults).contains("needs `sourceOnDemand: yes`"));
    let with_password = edit(&before, &add("cam", json!({"readUser": "a", "readPass": "b"})), true).unwrap();
    let users = json!({"authInternalUsers": [{"user": "a", "pass": "b"}]});
    assert!(refused(&with_password, &Edit::Global(fields(users))).contains("cannot be used beside"));
}

#[test]
fn batch_is_all_or_nothing() {
    let before = effective("paths: {a: {}, b: {}}\n");
    let batch = |last| Edit::Batch(vec![add("c", json!({})), Edit::DeletePath("a".into()), last]);
    assert_eq!(refused(&before, &batch(add("b", json!({})))), "path `b`: path already exists");
    let refusal = refused(&before, &batch(add("d", json!({"source": "nonsense"}))));
    assert!(refusal.contains("`source` expects") && refusal.ends_with("the first such path is `d`"), "{refusal}");
    let after = edit(&before, &batch(Edit::PatchPath("b".into(), fields(json!({"maxReaders": 1})))), true).unwrap();
    assert_eq!(after.document.write.changed, ["paths.a", "paths.b.maxReaders", "paths.c"]);
}

#[test]
fn rollback_drops_edits_that_the_file_agrees_with() {
    let patch = Edit::PatchPath("a".into(), fields(json!({"maxReaders": 2})));
    let edited = edit(&effective("paths: {a: {}}\n"), &patch, false).unwrap();
    let reloaded = EffectiveConfig::of(local("paths: {a: {maxReaders: 2}}\n"), 1, edited.document);
    let after =
        edit(&reloaded, &Edit::Rollback(0, Document::default().over(&reloaded.local.shared).into()), false).unwrap();
    assert!(after.document.edits.is_empty());
}

fn any_edit() -> impl Strategy<Value = Edit> {
    let names = prop::sample::select(vec!["a", "b", "c", "~^a", "~^[ab]", "all_others"]);
    let keys = prop::sample::select(vec![
        json!({}),
        json!({"maxReaders": 2, "record": true}),
        json!({"maxReaders": null, "source": null, "readUser": null, "readPass": null}),
        json!({"source": "rtsp://a/b"}),
        json!({"source": "rtsp://a/b", "sourceOnDemand": true, "runOnInit": "true"}),
        json!({"readUser": "user", "readPass": "pass"}),
    ]);
    (0..9, names, keys).prop_map(|(kind, name, keys)| match kind {
        0 | 1 => Edit::DeletePath(name.into()),
        2 | 3 => Edit::PatchPath(name.into(), fields(keys)),
        4 => Edit::Defaults(fields(keys)),
        5 => Edit::Global(fields(json!({"hlsSegmentCount": 7 + name.len()}))),
        _ => Edit::ReplacePath(name.into(), fields(keys)),
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: prop::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

    /// Following the changed items must give the same result as building everything from the whole document.
    #[test]
    fn incremental_equals_full(edits in prop::collection::vec(any_edit(), 1..8), whole_from in 0..10_usize) {
        let mut writer = effective("pathDefaults: {maxReaders: 3}\npaths: {a: {readerHold: 1s}, all_others: {}}\n");
        let (mut follower, mut is_stored) = (writer.clone(), false);
        for (step, change) in edits.iter().enumerate() {
            let Ok(next) = edit(&writer, change, step >= whole_from) else { continue };
            let touched: BTreeSet<_> = change.paths().into_iter().flatten().map(str::to_owned).collect();
            let items = next.document.changed_items(is_stored.then_some(&writer.document), &touched);
            let document = if is_stored { follower.document.clone() } else { Document::default() };
            let document = document.with_items(&items, &next.document.note()).expect("readable items");
            let changed = is_stored.then(|| Document::paths_of(&items));
            (follower, writer, is_stored) = (follower.followed_by(next.revision, document, changed), next, true);

            let mut layers = load::text("weft.yml", "logLevel: info").unwrap().layers;
            let shared = Document::parse(&writer.document.text()).unwrap().over(&writer.local.shared).shared;
            layers.replace_shared(&shared, &Origin::Request);
            let full = settings::build::build(&layers);
            prop_assert_eq!(&follower.document, &writer.document);
            prop_assert_eq!((&follower.shared, &follower.config), (&shared, &full));
            let (ours, theirs) = (&follower.config.paths, &full.paths);
            prop_assert_eq!(ours.always_placed(), theirs.always_placed());
            prop_assert_eq!(ours.unplaced_with_init(), theirs.unplaced_with_init());
            prop_assert!(ours.records().eq(theirs.records()));
            for name in ["ab", "bc", "x"].map(|name| PathName::new(name).unwrap()) {
                prop_assert_eq!(ours.lookup(&name), theirs.lookup(&name));
            }
        }
    }
}

#[test]
fn hooks_are_read_and_written_under_both_names() {
    let names = |config: &EffectiveConfig| {
        let shown = config.shown_path("a", Secrets::Redacted).unwrap();
        ["runOnReady", "runOnAvailable"].map(|name| shown.get(name).cloned())
    };
    assert_eq!(names(&effective("paths: {a: }")), [None, Some(json!(""))]);
    assert_eq!(names(&effective("compatibility: mediamtx\npaths: {a: }")), [Some(json!("")), Some(json!(""))]);

    let shown = "get rtsp://u:<redacted>@h";
    for file in
        ["paths: {a: {runOnReady: 'get rtsp://u:p@h'}}", "pathDefaults: {runOnReady: 'get rtsp://u:p@h'}\npaths: {a: }"]
    {
        let before = effective(file);
        assert_eq!(names(&before), [Some(json!(shown)), Some(json!(shown))]);
        for (old, new, expected) in [("b", shown, "b"), (shown, "c", "c"), ("", shown, ""), ("b", "c", "c")] {
            let patch = Edit::PatchPath("a".into(), fields(json!({"runOnReady": old, "runOnAvailable": new})));
            assert_eq!(names(&edit(&before, &patch, true).unwrap())[1], Some(json!(expected)), "{file}: {old}, {new}");
        }
    }
}

#[test]
fn cluster_recognises_minor_revisions_in_both_formats() {
    use weft_cluster::ownership::{Amendment, Entry, MemberInfo, NodeId, State};
    use weft_proto::wire::OLDEST_LEVEL;

    let mut state = State::default();
    let facts = MemberInfo { level: OLDEST_LEVEL, ..MemberInfo::default() };
    state.apply(1, &Entry::Join { node: NodeId(1), facts, token: None });
    state.apply(2, &Entry::RaiseLevel { level: OLDEST_LEVEL });
    let mut seen = Vec::new();
    for (index, minor) in (3..).zip([true, false, true, true, false, true]) {
        let (document, expected) = (Document { minor, ..Document::default() }, state.revision());
        let entry = match index {
            ..6 => Entry::Configure { expected, document: document.text() },
            _ => Entry::Amend(Arc::new(Amendment { expected, note: document.note(), ..Amendment::default() })),
        };
        state.apply(index, &entry);
        seen.push(state.settings_revision());
    }
    assert_eq!(seen, [0, 4, 4, 4, 7, 7]);
}

#[test]
fn every_deleted_path_is_reported_to_retention() {
    let before = effective(&format!("paths:\n{}", String::from_iter((0..40).map(|n| format!("  cam{n}:\n")))));
    let all = before.shared.paths.keys().cloned().map(Edit::DeletePath).collect();
    assert_eq!(edit(&before, &Edit::Batch(all), false).unwrap().removed_paths.len(), 40);
}
