//! Applies changes as a node does, and compares the plans with the real decisions.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value as Json, json};
use uuid::Uuid;
use weft_proto::id::PathName;

use super::*;
use crate::change::testing::{TestNode, fields};
use crate::change::users::UserEdit;
use crate::settings::auth::{Access, Action, LinkEdit, Permission};
use crate::syntax::network::UNKNOWN_CLIENT;
use crate::{Document, EditFields, EffectiveConfig};

const NAMES: [&str; 3] = ["ann", "bob", "any"];
const PATHS: [&str; 3] = ["door", "yard", "pub/gate"];
const PATTERNS: [&str; 5] = ["door", "yard", "pub/gate", "~^pub/", ""];
const ACTIONS: [Action; 2] = [Action::Read, Action::Playback];

fn user(name: &str, password: &str, permissions: &[(Action, &str)]) -> Json {
    let permissions: Vec<_> =
        permissions.iter().map(|(action, path)| json!({"action": action.as_str(), "path": path})).collect();
    json!({"user": name, "pass": if name == "any" { "" } else { password }, "permissions": permissions})
}

fn texts(effects: Vec<ChangeEffect>) -> Vec<String> {
    effects.into_iter().map(|effect| effect.text).collect()
}

fn assert_retentions(before: &EffectiveConfig, after: &EffectiveConfig, effects: &[ChangeEffect]) {
    for path in PATHS.into_iter().flat_map(PathName::new) {
        let [old, new] = [before, after].map(|it| it.config.path(&path));
        let Some(((entry, old), (_, new))) = old.zip(new).filter(|(old, new)| old.0 == new.0) else { continue };
        let [old, new] = [old, new].map(|it| it.record.delete_after.unwrap_or_default().as_secs());
        let planned =
            effects.iter().filter(|effect| effect.paths.iter().any(|it| it == entry)).find_map(|it| it.seconds);
        assert_eq!(planned, (old != new).then_some(new), "{path}");
    }
}

/// Access as somebody knows it who has only read the plans.
#[derive(Default)]
struct PlanReader {
    permissions: BTreeSet<[String; 3]>,
    links: BTreeMap<String, String>,
}

impl PlanReader {
    fn read(&mut self, mut effects: Vec<ChangeEffect>) {
        effects.retain(|effect| effect.path.is_some() && effect.ips.is_none());
        for ChangeEffect { kind, user, actions, path, link, .. } in effects {
            let permissions = actions.into_iter().map(|action| [user.clone().unwrap(), action, path.clone().unwrap()]);
            match kind {
                EffectKind::AccessGained => self.permissions.extend(permissions),
                EffectKind::AccessLost => permissions.for_each(|one| assert!(self.permissions.remove(&one))),
                EffectKind::LinkEnded => assert!(self.links.remove(&link.unwrap()).is_some()),
                EffectKind::LinkMoved => assert!(self.links.insert(link.unwrap(), path.unwrap()).is_some()),
                _ => {}
            }
        }
    }

    fn assert_matches(&self, config: &EffectiveConfig) {
        let auth = &config.config.auth;
        assert_eq!(self.links, auth.links.iter().map(|link| (link.id.to_string(), link.path.to_string())).collect());
        for name in NAMES {
            let own = self.permissions.iter().filter(|[user, ..]| user == name);
            let own: Vec<_> = own
                .map(|[_, action, path]| Permission::parse(&json!({"action": action, "path": path})).unwrap())
                .collect();
            for (path, action) in
                PATHS.into_iter().flat_map(|path| ACTIONS.map(|action| (PathName::new(path).unwrap(), action)))
            {
                let access = Access { action, path: Some(&path), address: UNKNOWN_CLIENT };
                let is_allowed = name == "any" && auth.allows_anonymous(&access)
                    || auth.users().iter().any(|user| user.name.plain() == Some(name) && user.rule.allows(&access));
                assert_eq!(own.iter().any(|one| one.allows(&access)), is_allowed, "{name}: {access:?}");
            }
        }
    }
}

fn any_user() -> impl Strategy<Value = Json> {
    let permission = (prop::sample::select(&ACTIONS[..]), prop::sample::select(&PATTERNS[..]));
    (prop::sample::select(&NAMES[..]), "[12]", prop::collection::vec(permission, 1..4))
        .prop_map(|(name, password, permissions)| user(name, &password, &permissions))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, max_shrink_iters: 200, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn access_and_retention_change_exactly_as_planned(
        is_whole in prop::bool::weighted(0.25),
        steps in prop::collection::vec((0..15_usize, 0..216_usize, [any_user(), any_user()]), 1..40),
    ) {
        run_steps(is_whole, &steps);
    }
}

fn run_steps(is_whole: bool, steps: &[(usize, usize, [Json; 2])]) {
    let mut file = json!({"authInternalUsers": [], "paths": {"door": {}}});
    let mut node = TestNode::new(&file);
    node.is_whole = is_whole;
    let mut reader = PlanReader::default();
    for (kind, number, users) in steps {
        let [path, other] = [number % 3, number / 3 % 3].map(|at| PATHS[at].to_owned());
        let name = NAMES[number / 9 % 3];
        let before = node.config.clone();
        let days = [None, Some("3d"), Some("9d"), Some("0s")][number / 4 % 4];
        let retention = fields(&json!({"recordDeleteAfter": days, "record": *number > 50}));
        let edit = match kind {
            0 => Edit::AddPath(path, EditFields::new()),
            1 => Edit::DeletePath(path),
            2 | 3 => Edit::RenamePath(path, other),
            4 => Edit::User(UserEdit::Add(Uuid::new_v4(), fields(&users[0]))),
            5 => Edit::User(UserEdit::Replace(node.id(name), fields(&users[0]))),
            6 => Edit::User(UserEdit::Delete(node.id(name))),
            7 => node.rollback(*number),
            10 => Edit::Defaults(retention),
            11 => Edit::PatchPath(path, retention),
            12 => Edit::ReplacePath(PATTERNS[number % 4].to_owned(), retention),
            8 | 9 => node.share(name, ACTIONS[number / 27 % 2], &path),
            _ => {
                match number / 54 {
                    0 => file.as_object_mut().unwrap().retain(|key, _| key == "paths"),
                    1 => file["authInternalUsers"] = json!(users),
                    _ => file["paths"] = json!({path: {"recordDeleteAfter": days.unwrap_or("1d")}}),
                }
                Edit::Settle
            }
        };
        let effects = if edit == Edit::Settle { node.reload(&file) } else { node.apply(&edit).unwrap_or_default() };
        assert_retentions(&before, &node.config, &effects);
        reader.read(effects);
        if let Edit::Link(LinkEdit::Add(link, _)) = &edit
            && node.config.config.auth.link(link.id).is_some()
        {
            reader.links.insert(link.id.to_string(), link.path.to_string());
        }
        reader.assert_matches(&node.config);
        for link in node.config.config.auth.links.iter().filter(|link| link.action == Action::Read) {
            let [had, has] = [&before, &node.config].map(|it| it.shared.paths.contains_key(link.path.as_str()));
            assert!(has || !had, "a link has outlived its path: {edit:?}");
        }

        let mut stored = node.config.document.clone();
        reader.assert_matches(&node.restarted(&file, &stored));
        // Documents that were stored before 0.4.0 lack these fields.
        stored.edits.users = None;
        stored.edits.linked_paths.clear();
        reader.assert_matches(&node.restarted(&file, &stored));
    }
}

#[test]
fn rename_moves_access_and_references() {
    let users =
        [user("ann", "1", &ACTIONS.map(|action| (action, "door"))), user("any", "", &[(Action::Read, "~^pub/")])];
    let paths = json!({"door": {}, "yard": {"fallback": "/door", "renditions": ["door"]}});
    let mut node = TestNode::new(&json!({"authInternalUsers": users, "paths": paths}));
    for action in ACTIONS {
        node.apply(&node.share("ann", action, "door")).unwrap();
    }
    assert_eq!(
        texts(node.apply(&Edit::RenamePath("door".into(), "pub/gate".into())).unwrap()),
        [
            "the user `ann` gains playback, read on `pub/gate`",
            "the user `ann` loses read on `door`",
            "anybody without a login has read on `pub/gate`, by a permission that exists already",
            "a read link to `door` moves to `pub/gate`",
        ]
    );
    let yard = json!({"fallback": "/pub/gate", "renditions": [{"name": "door", "path": "pub/gate"}]});
    assert_eq!(json!(node.config.shared.paths["yard"].values()), yard);
    assert_eq!(
        texts(node.apply(&Edit::AddPath("door".into(), EditFields::new())).unwrap()),
        ["the user `ann` loses playback on `door`", "a playback link to `door` ends"]
    );
}

/// A file with a user for each `name:password`.
fn file_with(logins: &str) -> Json {
    let users =
        logins.split(' ').flat_map(|login| login.split_once(':')).map(|(name, password)| user(name, password, &[]));
    json!({"authInternalUsers": users.collect::<Vec<_>>()})
}

#[test]
fn rollback_names_passwords_and_users() {
    let mut node = TestNode::new(&file_with("ann:1 bob:1"));
    let opened = node.apply(&Edit::User(UserEdit::Replace(node.id("ann"), fields(&json!({"user": "ann"})))));
    assert_eq!(texts(opened.unwrap()), ["the user `ann` has no password, and cannot log in"]);
    node.apply(&Edit::User(UserEdit::Delete(node.id("bob")))).unwrap();
    assert_eq!(
        texts(node.apply(&node.rollback(0)).unwrap()),
        ["the user `bob` is added", "the user `ann` gets an earlier password back"]
    );
}

#[test]
fn new_default_names_its_exceptions() {
    let mut node = TestNode::new(&json!({"paths": {"door": {"recordDeleteAfter": "1d"}, "yard": {}}}));
    let effects = node.apply(&Edit::Defaults(fields(&json!({"recordDeleteAfter": "30d"}))));
    assert_eq!(
        texts(effects.unwrap()),
        [
            "the new `recordDeleteAfter` does not apply to 1 path with a setting for it: `door`",
            "recordings of `yard` are now kept for 30 days"
        ]
    );
}

#[test]
fn users_are_merged_by_name() {
    let mut node = TestNode::new(&file_with("ann:1 bob:1 cat:1 dan:1"));
    for edit in [
        UserEdit::Patch(node.id("ann"), fields(&json!({"pass": "2"}))),
        UserEdit::Delete(node.id("bob")),
        UserEdit::Add(Uuid::new_v4(), fields(&user("eve", "2", &[]))),
    ] {
        node.apply(&Edit::User(edit)).unwrap();
    }
    node.reload(&file_with("ann:3 bob:3 cat:3 cat:4 fay:3"));
    assert_eq!(node.logins(), "ann:2 cat:3 cat:4 eve:2 fay:3");
    node.reload(&json!({"paths": {}}));
    assert_eq!(node.logins(), "eve:2", "the default entries do not return");
    node.reload(&file_with("ann:1 bob:1 cat:1"));
    assert_eq!(node.logins(), "ann:1 cat:1 eve:2");
}

#[test]
fn file_replaces_a_password_that_the_user_chose() {
    let mut node = TestNode::new(&file_with("ann:1 bob:1"));
    let own = UserEdit::Password(vec![node.id("ann")], fields(&json!({"pass": "2"})));
    for edit in [own, UserEdit::Patch(node.id("bob"), fields(&json!({"pass": "2"})))] {
        node.apply(&Edit::User(edit)).unwrap();
    }
    node.reload(&file_with("ann:1 bob:1"));
    assert_eq!(node.logins(), "ann:2 bob:2");
    node.reload(&file_with("ann:3 bob:3"));
    assert_eq!(node.logins(), "ann:3 bob:2");
}

#[test]
fn setup_ends_anonymous_access_for_good() {
    let mut node = TestNode::new(&json!({"paths": {}}));
    node.apply(&node.share("any", Action::Read, "door")).unwrap();
    node.apply(&Edit::User(UserEdit::Setup(Uuid::new_v4(), fields(&user("ann", "1", &[])), Vec::new()))).unwrap();
    assert_eq!(node.config.config.auth.links, []);
    for file in [file_with(""), file_with("any:"), json!({"paths": {}})] {
        node.reload(&file);
        assert_eq!(node.logins(), "ann:1");
    }
}

#[test]
fn list_of_an_earlier_release_stays() {
    let file = file_with("ann:2 bob:1 cat:1");
    let stored = json!({"edits": {"global": file_with("ann:1 bob:1 dan:1")}});
    let mut node = TestNode::new(&file);
    node.config = node.restarted(&file, &Document::parse(&stored.to_string()).unwrap());
    node.reload(&file);
    assert_eq!(node.logins(), "ann:1 bob:1 dan:1");
    assert!(node.config.document.edits.users.as_ref().unwrap().of_unknown_origin().eq(["dan"]));
    node.reload(&file_with("ann:2 dan:1"));
    assert_eq!(node.logins(), "ann:1 dan:1");
    assert_eq!(node.config.document.edits.users.as_ref().unwrap().of_unknown_origin().count(), 0);
}

#[test]
fn roles_follow_a_rename() {
    let mut node = TestNode::new(&json!({
        "authMethod": "jwt", "authJWTJWKS": "http://host/", "authJWTIssuer": "a", "authJWTAudience": "weft",
        "authJWTRoles": [{"claim": "groups", "value": "guards", "permissions": [{"action": "read", "path": "door"}]}],
        "paths": {"door": {}},
    }));
    assert_eq!(
        texts(node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap()),
        ["the role `guards` in `groups` gains read on `gate`", "the role `guards` in `groups` loses read on `door`"]
    );
}

#[test]
fn file_still_revokes_after_a_rename() {
    let file = |password, paths: &[&str]| {
        let permissions: Vec<_> = paths.iter().map(|path| (Action::Read, *path)).collect();
        json!({"authInternalUsers": [user("ann", password, &permissions)], "paths": {"door": {}}})
    };
    let mut node = TestNode::new(&file("1", &["door", "yard"]));
    node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
    assert_eq!(texts(node.reload(&file("2", &["door", "yard"]))), ["the user `ann` gets another password"]);
    assert_eq!(texts(node.reload(&file("2", &["door"]))), ["the user `ann` loses read on `yard`"]);
    assert_eq!(texts(node.reload(&file("2", &[]))), ["the user `ann` loses read on `gate`"]);
}

#[test]
fn file_grants_playback_of_a_reused_name() {
    let [ann, bob] = ["ann", "bob"].map(|name| user(name, "1", &[(Action::Playback, "door")]));
    let mut node = TestNode::new(&json!({"authInternalUsers": [ann], "paths": {}}));
    node.apply(&Edit::AddPath("door".into(), EditFields::new())).unwrap();
    node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
    assert_eq!(
        texts(node.reload(&json!({"authInternalUsers": [ann, bob], "paths": {"door": {}}}))),
        [
            "the user `bob` is added",
            "the user `bob` gains playback on `door`",
            "the user `ann` loses playback on `door`"
        ]
    );
}

#[test]
fn rollback_shows_no_other_camera_to_a_link() {
    let mut node = TestNode::new(&json!({"paths": {"door": {"source": "rtsp://private/"}}}));
    node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
    node.apply(&Edit::AddPath("door".into(), fields(&json!({"source": "rtsp://public/"})))).unwrap();
    node.apply(&node.share("any", Action::Read, "door")).unwrap();
    assert_eq!(texts(node.apply(&node.rollback(0)).unwrap()), ["it removes `gate`", "a read link to `door` ends"]);
}

#[test]
fn links_follow_an_undone_rename() {
    for by_import in [false, true] {
        let mut node = TestNode::new(&json!({"paths": {"door": {"source": "rtsp://camera/"}}}));
        let export = node.config.export(crate::Secrets::Shown);
        node.apply(&node.share("any", Action::Read, "door")).unwrap();
        node.apply(&Edit::RenamePath("door".into(), "gate".into())).unwrap();
        let plan = if by_import { node.import(&export, false) } else { node.apply(&node.rollback(0)) };
        assert_eq!(texts(plan.unwrap()), ["a read link to `gate` moves to `door`"]);
    }
}

#[test]
fn renamed_path_names_its_new_retention() {
    let mut node = TestNode::new("paths: {door: }");
    let patch = Edit::PatchPath("door".into(), fields(&json!({"recordDeleteAfter": "2h"})));
    let plan = node.apply(&Edit::Batch(vec![patch, Edit::RenamePath("door".into(), "gate".into())]));
    assert_eq!(texts(plan.unwrap()), ["recordings of `gate` are now kept for 2 hours"]);
}

#[test]
fn null_unsets_a_list() {
    let mut node = TestNode::new("authInternalUsers: [{user: ann, pass: x}]\npaths: {door: }");
    let before = node.config.shared.clone();
    for (users, forward) in [(json!([]), json!([{"dest": "rtmp://host/app"}])), (Json::Null, Json::Null)] {
        node.apply(&Edit::Global(fields(&json!({"authInternalUsers": users})))).unwrap();
        node.apply(&Edit::PatchPath("door".into(), fields(&json!({"forward": forward})))).unwrap();
    }
    assert_eq!(node.config.shared.differences(&before), []);
}

#[test]
fn new_path_names_existing_links() {
    let mut node = TestNode::new(&json!({"paths": {"all_others": {}}}));
    node.apply(&node.share("any", Action::Read, "door")).unwrap();
    let effects = node.apply(&Edit::AddPath("door".into(), EditFields::new())).unwrap();
    assert_eq!(texts(effects), ["a read link to `door` exists already, and opens the new path"]);
}

const SHOP: &str = "
authInternalUsers: [{user: ann, pass: x, permissions: [{action: read, path: '~^shop/'}]}]
paths: {shop/till: {renditions: [shop/till-sub]}, shop/till-sub: , vault: }";

#[test]
fn rendition_that_stays_visible_is_named() {
    let patch = Edit::PatchPath("shop/till".into(), fields(&json!({"disabled": true})));
    for edit in
        [Edit::RenamePath("shop/till".into(), "office/till".into()), patch, Edit::DeletePath("shop/till".into())]
    {
        let plan = texts(TestNode::new(SHOP).apply(&edit).unwrap());
        let expected = "the user `ann` no longer gets `shop/till`, but still gets its rendition `shop/till-sub`";
        assert_eq!(plan.last().unwrap(), expected, "{edit:?}");
    }
    let both = Edit::Batch(["shop/till", "shop/till-sub"].map(|name| Edit::DeletePath(name.into())).into());
    assert_eq!(TestNode::new(SHOP).apply(&both).unwrap(), []);
    assert_eq!(TestNode::new(&SHOP.replace("vault", "all_others")).apply(&both).unwrap(), []);
}

#[test]
fn camera_and_sub_stream_are_renamed_together() {
    let mut node = TestNode::new(SHOP);
    node.apply(&node.share("any", Action::Read, "shop/till")).unwrap();
    let rename = |end| Edit::RenamePath(format!("shop/till{end}"), format!("office/till{end}"));
    let plan = node.apply(&Edit::Batch(["", "-sub"].map(rename).into())).unwrap();
    let kinds: Vec<_> = plan.iter().map(|effect| (effect.kind, effect.path.as_deref().unwrap())).collect();
    let lost = ["office/till", "office/till-sub"].map(|path| (EffectKind::PathUncovered, path));
    assert_eq!(kinds, [lost[0], lost[1], (EffectKind::LinkMoved, "office/till")]);
}

#[test]
fn video_that_a_rendition_opens_is_named() {
    let mut node = TestNode::new(SHOP);
    node.apply(&node.share("ann", Action::Read, "shop/till")).unwrap();
    let patch = Edit::PatchPath("shop/till".into(), fields(&json!({"renditions": ["vault"]})));
    assert_eq!(
        texts(node.apply(&patch).unwrap()),
        [
            "the user `ann` gets the video of `vault`, as a rendition of `shop/till`",
            "a read link to `shop/till` gets the video of `vault`, as a rendition of `shop/till`"
        ]
    );
    let bob = Edit::User(UserEdit::Add(Uuid::new_v4(), fields(&user("bob", "1", &[(Action::Read, "shop/till")]))));
    let plan = texts(node.apply(&bob).unwrap());
    assert_eq!(plan[2..], ["the user `bob` gets the video of `vault`, as a rendition of `shop/till`"]);
}

#[test]
fn footage_that_loses_its_password_is_a_warning() {
    for edit in [Edit::DeletePath("vault".into()), Edit::RenamePath("vault".into(), "safe".into())] {
        let plan = TestNode::new("paths: {vault: {readUser: a, readPass: b}, all_others: }").apply(&edit).unwrap();
        assert!(matches!(&plan[..], [only] if only.kind.is_warning() && only.paths == ["vault"]), "{plan:?}");
    }
}

#[test]
fn ended_logins_and_remaining_passwords_are_named() {
    let mut node = TestNode::new(&file_with("ann:1 ann:2"));
    let plan = node.apply(&Edit::User(UserEdit::Patch(node.id("ann"), fields(&json!({"pass": "3"})))));
    assert_eq!(
        texts(plan.unwrap()),
        ["the user `ann` gets another password, but an earlier one still works in another entry"]
    );
    node.apply(&node.save_login("ann")).unwrap();
    let plan = node.import(&file_with("ann:4").to_string(), false);
    assert_eq!(texts(plan.unwrap()), ["the user `ann` gets another password", "the user `ann` loses 1 saved login"]);
}
