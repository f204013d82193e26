//! Plans against a real replicated state, in both formats.

use serde_json::json;
use weft_cluster::ownership::{EntryResponse, MemberInfo, NodeId};
use weft_config::{Config, LoadSource, LocalConfig};

use super::super::stored::{self, StoredRevision};
use super::*;

struct Replica {
    state: State,
    index: u64,
    config: Arc<EffectiveConfig>,
}

impl Replica {
    fn at_level(level: u32) -> Self {
        let local = Arc::new(LocalConfig::of(&Config::load(&LoadSource::default()).unwrap()));
        let config = Arc::new(EffectiveConfig::of(local, 0, Document::default()));
        let mut replica = Self { state: State::default(), index: 0, config };
        let facts = MemberInfo { level: SCALE_LEVEL, ..MemberInfo::default() };
        replica.apply(&Entry::Join { node: NodeId(1), facts, token: None });
        replica.apply(&Entry::RaiseLevel { level });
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
        let CommitStep::Propose(entry) = self.plan(&[change]).step else { panic!("no entry") };
        *entry
    }

    fn commit(&mut self, changes: &[Arc<RequestedChange>]) -> Vec<Result<(), ConfigError>> {
        let plan = self.plan(changes);
        if let CommitStep::Propose(entry) = &plan.step {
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
fn camera_control_waits_for_all_nodes() {
    let user = |action| json!({"authInternalUsers": [{"user": "any", "permissions": [{"action": action}]}]});
    let request = || WriteRequest { is_privileged: true, ..WriteRequest::default() };
    let grant = |action| {
        Arc::new(RequestedChange {
            edit: Edit::Global(serde_json::from_value(user(action)).unwrap()),
            request: request(),
        })
    };
    let changes =
        [grant("ptz"), grant("talk"), add_with("a", json!({"source": "onvif://camera"}), request()), grant("read")];
    let mut replica = Replica::at_level(SCALE_LEVEL);
    let accepted =
        |replica: &Replica| changes.each_ref().map(|it| replica.plan(std::slice::from_ref(it)).outcomes[0].is_ok());
    assert_eq!(accepted(&replica), [false, false, false, true]);
    replica.state = State::default();
    let facts = MemberInfo { level: CAMERAS_LEVEL, ..MemberInfo::default() };
    replica.apply(&Entry::Join { node: NodeId(1), facts, token: None });
    assert_eq!(accepted(&replica), [true; 4]);
}

#[test]
fn refused_changes_are_left_out() {
    for level in [1, SCALE_LEVEL] {
        let mut replica = Replica::at_level(level);
        let with = |name, keys| add_with(name, keys, WriteRequest::default());
        let changes =
            [add("a"), add("a"), with("b", json!({"source": "x"})), with("c", json!({"runOnInit": "x"})), add("d")];
        let accepted: Vec<bool> = replica.commit(&changes).iter().map(Result::is_ok).collect();
        assert_eq!(accepted, [true, false, false, false, true]);
        assert_eq!(Vec::from_iter(replica.config.shared.paths.keys()), ["a", "all_others", "d"]);
        assert_eq!(replica.config.document.write.what, "add path a and 1 more");
    }
}

#[test]
fn entry_carries_only_the_changed_path() {
    let mut replica = Replica::at_level(SCALE_LEVEL);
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
    let mut replica = Replica::at_level(SCALE_LEVEL);
    replica.commit(&[add("a")]);
    let request = WriteRequest { expected: Some(replica.config.revision), ..WriteRequest::default() };
    let conditional = replica.entry(add_with("b", json!({}), request));
    replica.commit(&[add("c")]);
    assert!(matches!(replica.apply(&conditional), EntryResponse::Refused(_)));
}

#[test]
fn history_and_keys_survive_the_conversion() {
    let keyed = |name| add_with(name, json!({}), WriteRequest { id: Some("key".into()), ..WriteRequest::default() });
    let mut replica = Replica::at_level(1);
    replica.commit(&[keyed("a")]);
    for name in ["b", "c"] {
        assert_eq!(replica.commit(&[keyed("a"), keyed("x")]), [Ok(()), Err(ConfigError::OtherChange)]);
        replica.apply(&Entry::RaiseLevel { level: SCALE_LEVEL });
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
fn level_is_raised_only_for_an_oversized_document() {
    let replica = Replica::at_level(1);
    assert!(matches!(replica.entry(add("a")), Entry::Configure { .. }));
    let large = add_with("a", json!({"sourceZone": "x".repeat(DOCUMENT_BYTES_MAX)}), WriteRequest::default());
    assert!(matches!(replica.plan(&[large]).step, CommitStep::RaiseLevel(_)));
}
