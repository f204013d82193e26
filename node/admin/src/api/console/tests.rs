//! Tests of bitrates, events and merged reports.

use serde_json::{Value, json};

use super::*;
use crate::api::NodeView;
use crate::limits::{CONSOLE_LIST_BYTES_MAX, CONSOLE_ROWS_MAX};

/// The number of paths, their owner, and each path's byte count in both directions. The local node is `a`.
struct FakePaths(usize, &'static str, u64);

impl ConsoleSource for FakePaths {
    fn traffic(&self) -> Vec<PathTraffic> {
        let path = |name| PathTraffic {
            name,
            is_owned: self.1 == "a",
            readers: 1,
            inbound_bytes: self.2,
            outbound_bytes: self.2,
        };
        self.owners().into_keys().map(path).collect()
    }

    fn owners(&self) -> PathOwners {
        let owner = PathOwnerView { node: self.1.into(), is_pulled: true };
        (0..self.0).map(|number| (PathName::new(&format!("cam{number}")).unwrap(), owner.clone())).collect()
    }

    fn previous_owner(&self, _: &PathName) -> Option<(String, &'static str)> {
        Some(("b".into(), "it died"))
    }
}

fn status(state_of_b: &'static str, leader: &str, applied: u64) -> Arc<StatusView> {
    let node = |name: &str, state| NodeView {
        id: name.into(),
        name: name.into(),
        zone: String::new(),
        state,
        has_stopped: false,
        role: "voter",
        scope: None,
        remote_address: None,
        metered: false,
        version: String::new(),
        address: String::new(),
        incarnation: 1,
        paths: 0,
        round_trip_ms: None,
        clock_offset_ms: None,
        reaches: Vec::new(),
        accepts_connections: None,
        via: None,
        lagging: false,
        needed_for_quorum: false,
        load: None,
        relay_links: Vec::new(),
    };
    let (leader, nodes, log) = (Some(leader.into()), vec![node("a", "up"), node("b", state_of_b)], [Some(applied); 2]);
    Arc::new(StatusView {
        leader,
        quorum: true,
        spare_voters: 0,
        level: 1,
        node: "a".into(),
        term: 1,
        log,
        nodes,
        refused: Vec::new(),
        detours: Vec::new(),
        troubles: Vec::new(),
        warnings: Vec::new(),
    })
}

fn report(node: &str, state: &str) -> (String, NodeReport) {
    let path = json!({"name": "cam0", "node": "b", "state": state, "load": {"readers": 2}, "readers": {node: 2}});
    let report = json!({"paths": [path], "history": [{}, {"readers": 2}], "ofALaterRelease": 1});
    (node.into(), serde_json::from_value(report).unwrap())
}

#[test]
fn bitrates_survive_new_streams_and_count_relays_once() {
    let start = Instant::now();
    let mut meter = Meter::new(start);
    for (step, (owner, bytes)) in (1..).zip([("a", 500), ("a", 1500), ("a", 50), ("b", 100)]) {
        meter.record(&FakePaths(1, owner, bytes), start + meter::HISTORY_STEP * step);
    }
    let rates: Vec<_> = meter.history().iter().map(|load| (load.inbound, load.outbound)).collect();
    assert_eq!(rates, [(800, 800), (1600, 1600), (80, 80), (0, 80)]);
    (0..100).for_each(|_| meter.record(&FakePaths(0, "a", 0), start));
    assert_eq!(meter.history().len(), meter::HISTORY_POINTS);
}

#[test]
fn failover_event_outlasts_routine_events() {
    let (mut journal, now) = (Journal::default(), SystemTime::UNIX_EPOCH);
    journal.observe_cluster(&status("up", "b", 1), &FakePaths(1000, "b", 0), now);
    for applied in 2..300 {
        journal.observe_cluster(&status("down", "a", applied), &FakePaths(1000 - applied as usize % 2, "a", 0), now);
    }
    let lines: Vec<_> = journal.events().iter().map(|event| format!("{}. {}", event.text, event.detail)).collect();
    assert!(lines[1].starts_with("Node b is down."));
    assert_eq!(lines[2], "Node a is the leader. The previous leader, b, is down.");
    assert_eq!(lines[3], "cam0 and 999 other paths moved from b to a. Node b lost ownership because it died.");
    assert_eq!(lines.len(), 4 + journal::EVENTS_MAX);
}

#[test]
fn handover_of_the_leader_is_no_loss_of_the_quorum() {
    let events = |views_without_quorum| {
        let mut journal = Journal::default();
        for view in 0..views_without_quorum + 2 {
            let mut status = status("up", "a", 1);
            Arc::get_mut(&mut status).unwrap().quorum = !(1..=views_without_quorum).contains(&view);
            journal.observe_cluster(&status, &FakePaths(0, "a", 0), SystemTime::UNIX_EPOCH);
        }
        journal.events()[1..].iter().map(|event| event.text.clone()).collect::<Vec<_>>()
    };
    assert!(events(2).is_empty());
    assert_eq!(events(10), ["Node a lost the quorum", "Node a has a quorum"]);
}

#[test]
fn clean_stop_is_not_a_failure() {
    let (mut journal, paths) = (Journal::default(), FakePaths(0, "a", 0));
    for state in ["up", "suspect", "down"] {
        let mut status = status(state, "a", 1);
        Arc::get_mut(&mut status).unwrap().nodes[1].has_stopped = state != "up";
        journal.observe_cluster(&status, &paths, SystemTime::UNIX_EPOCH);
    }
    assert_eq!(
        journal.events().iter().map(|event| &event.text).collect::<Vec<_>>(),
        ["Node a started", "Node b stopped"]
    );
}

#[test]
fn silent_node_keeps_paths_and_history() {
    let mut cache = ReportCache::default();
    let mut merge = |reports: Vec<_>, seconds| {
        cache.update(reports.into_iter(), &status("up", "a", 1), Duration::from_secs(seconds));
        let all = cache.merge(&FakePaths(2, "b", 0).owners(), vec!["cam0".into(), "spare".into()]);
        assert!(all.history[0].contains_key("b"));
        all.paths.iter().map(|path| json!([path.node, path.state, path.load.readers])).collect::<Value>()
    };
    let whole = merge(vec![report("a", "unknown"), report("b", "live")], 0);
    assert_eq!(whole, json!([["b", "live", 4], ["b", "idle", 0], ["", "idle", 0]]));
    assert_eq!(merge(vec![report("a", "unknown")], 1), whole, "one answer may be late");
    assert_eq!(merge(vec![report("a", "unknown")], 9)[0], json!(["b", "unknown", 2]));
}

#[test]
fn lists_are_searched_and_bounded() {
    let all = ReportCache::default().merge(&FakePaths(1000, "berlin", 0).owners(), Vec::new());
    let found = |search: &str, offset| {
        let query = LiveQuery { search: search.into(), offset, ..LiveQuery::default() };
        let (rows, count) = query.page(usize::MAX, || query.find_paths(&all, |_| String::new()));
        (rows.len(), count)
    };
    assert_eq!(found("", 0), (CONSOLE_ROWS_MAX, 1000));
    assert_eq!(found(" BERL  cam99", 10), (1, 11));
    assert_eq!(found("cam é", usize::MAX), (0, 0));
}

#[test]
fn truncated_report_keeps_search_matches() {
    let mut items = ["a", "b", "c", "d"].map(|letter| letter.repeat(CONSOLE_LIST_BYTES_MAX / 3)).to_vec();
    assert_eq!(report::fit(&mut items, &[String::new(), "d".into()], |item, search| search.matches(item)), 2);
    assert!(items[0].starts_with('d'));
}

#[test]
fn session_on_two_nodes_is_listed_once() {
    let report = |(node, created): (&str, &str)| {
        let session = json!({"id": "1", "node": node, "created": created, "outboundBytes": 10});
        (node.to_owned(), serde_json::from_value(json!({"sessions": [session]})).unwrap())
    };
    let mut cache = ReportCache::default();
    cache.update([("a", "2"), ("b", "1")].map(report).into_iter(), &status("up", "a", 1), Duration::ZERO);
    let sessions = cache.merge(&PathOwners::new(), Vec::new()).sessions;
    assert_eq!(sessions.iter().map(|one| (&*one.node, one.outbound_bytes)).collect::<Vec<_>>(), [("b", 20)]);
}

#[test]
fn history_copies_do_not_grow_with_cluster() {
    for members in [1, 3, 16, 17, 50, 256] {
        let rounds: Vec<usize> = (0..480).filter_map(|step| points_to_copy(step, members)).collect();
        assert!(rounds.len() * members <= 480 * COPIES_PER_STEP, "{members} members");
        assert!(rounds.iter().sum::<usize>() > 2 * 480 && rounds[0] <= meter::HISTORY_POINTS, "{members} members");
    }
}

#[test]
fn paths_of_an_absent_node_are_not_idle() {
    use crate::problems::{ProblemCode, ProblemFinding, SubjectKind};

    let absence = ProblemFinding::new(ProblemCode::NodeDown, SubjectKind::Node, "c", "", "");
    let absence = ProblemFinding { paths: vec!["door".into()], ..absence };
    let unrecorded = ProblemFinding::new(ProblemCode::NotRecorded, SubjectKind::Path, "door", "", "");
    let mut inventory = ReportCache::default().merge(&PathOwners::new(), vec!["door".into(), "yard".into()]);
    inventory.mark_dark_paths(&[absence, unrecorded].map(|finding| finding.to_problem("a", SystemTime::UNIX_EPOCH)));
    let [door, yard] = &inventory.paths[..] else { panic!("expected two paths") };
    assert_eq!((&*door.state, door.error.as_deref(), &*door.record), ("failing", Some("Node down: c"), "stopped"));
    assert_eq!((&*yard.state, &*yard.record), ("idle", ""));
}
