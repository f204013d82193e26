//! Plans against a real replicated state.

use serde_json::json;
use weft_cluster::ownership::{EntryResponse, MemberInfo, NodeId};
use weft_config::{Config, LoadSource, LocalConfig};
use weft_proto::wire::OLDEST_LEVEL;

use super::super::stored::{self, StoredRevision};
use super::*;

struct Replica {
    state: State,
    index: u64,
    config: Arc<EffectiveConfig>,
}

impl Replica {
    fn new() -> Self {
        let local = Arc::new(LocalConfig::of(&Config::load(&LoadSource::default()).unwrap()));
        let config = Arc::new(EffectiveConfig::of(local, 0, Document::default()));
        let mut replica = Self { state: State::default(), index: 0, config };
        let facts = MemberInfo { level: OLDEST_LEVEL, ..MemberInfo::default() };
        replica.apply(&Entry::Join { node: NodeId(1), facts, token: None });
        replica.apply(&Entry::RaiseLevel { level: OLDEST_LEVEL });
        replica
    }

    fn apply(&mut self, entry: &Entry) -> EntryResponse {
        self.index += 1;
        let answer = self.state.apply(self.index, entry);
        if let Some(newer) = StoredRevision::after(&self.state, self.config.revision) {
            self.config = Arc::new(newer.following(&self.config).expect("a readable revision"));
        }
        answer
    }

    fn plan(&self, changes: &[Arc<RequestedChange>]) -> CommitPlan {
        let ids = changes.iter().filter_map(|change| change.request.id.as_deref());
        let id = format!("{}-{:?}", self.index, changes[0].edit.path());
        let basis = PlanBasis::new(self.config.clone(), true, &self.state, ids);
        basis.plan(changes, (&id, RevisionInfo::default()), |_| Ok(())).expect("a plan")
    }

    fn entry(&self, change: Arc<RequestedChange>) -> Entry {
        self.plan(&[change]).entry.expect("an entry")
    }

    fn commit(&mut self, changes: &[Arc<RequestedChange>]) -> Vec<Result<(), ConfigError>> {
        let plan = self.plan(changes);
        if let Some(entry) = &plan.entry {
            assert_eq!(self.apply(entry), EntryResponse::Revision(self.index));
        }
        plan.outcomes.into_iter().map(|outcome| outcome.map(drop)).collect()
    }
}

fn add_with(name: &str, keys: serde_json::Value, request: WriteRequest) -> Arc<RequestedChange> {
    Arc::new(RequestedChange { edit: Edit::AddPath(name.into(), serde_json::from_value(keys).unwrap()), request })
}

fn add(name: &str) -> Arc<RequestedChange> {
    add_with(name, json!({}), WriteRequest::default())
}

#[test]
fn refused_changes_are_left_out() {
    let mut replica = Replica::new();
    let with = |name, keys| add_with(name, keys, WriteRequest::default());
    let changes =
        [add("a"), add("a"), with("b", json!({"source": "x"})), with("c", json!({"runOnInit": "x"})), add("d")];
    let accepted: Vec<bool> = replica.commit(&changes).iter().map(Result::is_ok).collect();
    assert_eq!(accepted, [true, false, false, false, true]);
    assert_eq!(Vec::from_iter(replica.config.shared.paths.keys()), ["a", "all_others", "d"]);
    assert_eq!(replica.config.document.write.what, "add path a and 1 more");
}

#[test]
fn older_node_keeps_cameras_and_tunnels_out() {
    let replica = Replica::new();
    let plan = |keys| {
        let change = add_with("a", keys, WriteRequest { is_privileged: true, ..WriteRequest::default() });
        let basis = PlanBasis::new(replica.config.clone(), true, &replica.state, std::iter::empty());
        let basis = PlanBasis { older_node: Some("old".into()), ..basis };
        basis.plan(&[change], ("id", RevisionInfo::default()), |_| Ok(())).map(|plan| plan.entry.is_some())
    };
    let refusal = |subject| Err(invalid(format!("{subject} needs Weft 0.6.0 on all nodes: upgrade old")));
    assert_eq!(plan(json!({"source": "rpiCamera"})), refusal("`source: rpiCamera`"));
    assert_eq!(plan(json!({"forward": [{"dest": "rtsp+ws://host/a"}]})), refusal("a `forward` through a tunnel"));
    for keys in [json!({"source": "moqt://host/a"}), json!({"forward": [{"dest": "moqt://host/a"}]})] {
        assert_eq!(plan(keys), refusal("a source or a `forward` with `moqt://`"));
    }
    let with_limit = |limit| json!({"forward": [{"dest": "rtmp://host/a", "fillerFor": limit}]});
    for limit in ["1m", "invalid"] {
        assert_eq!(plan(with_limit(limit)), refusal("a `forward` with `fillerFor`"));
    }
    assert_eq!(plan(with_limit("")), Ok(true));
    assert_eq!(plan(json!({"forward": [{"dest": "udp+mpegts://host:1"}]})), Ok(true));
}

#[test]
fn older_node_keeps_single_sign_on_out() {
    let replica = Replica::new();
    let plan = |more: &serde_json::Value| {
        let mut keys = json!({
            "authMethod": "jwt", "authHTTPAddress": "http://host/", "authJWTJWKS": "http://host/",
            "authJWTIssuer": "a", "authJWTAudience": "weft",
        });
        more.as_object().unwrap().iter().for_each(|(key, value)| keys[key] = value.clone());
        let request = WriteRequest { is_privileged: true, ..WriteRequest::default() };
        let change = Arc::new(RequestedChange { edit: Edit::Global(serde_json::from_value(keys).unwrap()), request });
        let basis = PlanBasis::new(replica.config.clone(), true, &replica.state, std::iter::empty());
        let basis = PlanBasis { older_node: Some("old".into()), ..basis };
        basis.plan(&[change], ("id", RevisionInfo::default()), |_| Ok(())).map(|plan| plan.entry.is_some())
    };
    for (key, more) in [
        ("authJWTRoles", json!({"authJWTRoles": [{"claim": "groups", "value": "guards"}]})),
        ("authJWTHeader", json!({"authJWTHeader": "X-Token"})),
        ("authJWTFirst", json!({"authMethod": "http", "authJWTFirst": true})),
    ] {
        assert_eq!(plan(&more), Err(invalid(format!("the key `{key}` needs Weft 0.6.0 on all nodes: upgrade old"))));
    }
    assert_eq!(plan(&json!({})), Ok(true));
}

#[test]
fn entry_carries_only_the_changed_path() {
    let mut replica = Replica::new();
    replica.commit(&[add("a"), add("b")]);
    let [first, second, same] = ["c", "d", "c"].map(|name| replica.entry(add(name)));
    let Entry::Amend(amendment) = &first else { panic!("{first}") };
    assert_eq!(amendment.items, [("c".into(), Some("{}".into()))]);
    // Other nodes planned these on the same revision.
    let Entry::Amend(same) = same else { panic!("{same}") };
    let same = Entry::Amend(Arc::new(Amendment { requests: Vec::new(), ..Amendment::clone(&same) }));
    let committed = [first, second, same].map(|entry| matches!(replica.apply(&entry), EntryResponse::Revision(_)));
    assert_eq!(committed, [true, true, false]);
}

#[test]
fn conditional_change_conflicts_with_any_other() {
    let mut replica = Replica::new();
    replica.commit(&[add("a")]);
    let request = WriteRequest { expected: Some(replica.config.revision), ..WriteRequest::default() };
    let conditional = replica.entry(add_with("b", json!({}), request));
    replica.commit(&[add("c")]);
    assert!(matches!(replica.apply(&conditional), EntryResponse::Refused(_)));
}

#[test]
fn history_and_keys_survive_the_conversion() {
    let keyed = |name| add_with(name, json!({}), WriteRequest { id: Some("key".into()), ..WriteRequest::default() });
    // A lone node of release 0.5.0 stores whole documents.
    let mut writer = Replica::new();
    writer.commit(&[keyed("a")]);
    let mut stored = writer.config.document.clone();
    stored.recent.push_back("key".into());
    stored.fingerprints.insert("key".into(), keyed("a").edit.fingerprint());
    let mut replica = Replica::new();
    replica.apply(&Entry::Configure { expected: 0, document: stored.text() });
    for name in ["b", "c"] {
        assert_eq!(replica.commit(&[keyed("a"), keyed("x")]), [Ok(()), Err(ConfigError::OtherChange)]);
        replica.commit(&[add(name)]);
    }
    let revisions = stored::history(&replica.state)().into_iter().map(|(number, note)| {
        let document = StoredRevision::at(&replica.state, number).and_then(|stored| stored.document());
        (note.unwrap().write.what, document.unwrap().whole.unwrap().paths.size())
    });
    let expected = [("add path a", 2), ("add path b", 3), ("add path c", 4)];
    assert_eq!(Vec::from_iter(revisions), expected.map(|(what, paths)| (what.to_owned(), paths)));
}

#[test]
fn depth_check_agrees_with_the_parser() {
    let mut value = json!(["[[\\", "\"{{", "]]"]);
    for _ in 0..140 {
        value = json!({"a]": [], "b": value});
        let parsed = serde_json::from_str::<serde_json::Value>(&format!("[[[{value}]]]"));
        assert_eq!(is_readable(&value.to_string()), parsed.is_ok(), "{value}");
    }
}
