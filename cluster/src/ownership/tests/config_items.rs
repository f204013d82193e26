//! The configuration as items: conflicts, history, limits and the stored format.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use weft_proto::wire::{state_from_bytes, to_bytes};

use super::super::*;
use crate::limits::{AMENDMENTS_KEPT, ITEMS_BYTES_MAX};
use crate::ownership::levels::SCALE_LEVEL;

struct ItemLog {
    state: State,
    index: u64,
}

impl ItemLog {
    fn at_level(level: u32) -> Self {
        let mut log = Self { state: State::default(), index: 0 };
        let facts = MemberInfo { level: SCALE_LEVEL, ..MemberInfo::default() };
        log.apply(&Entry::Join { node: NodeId(1), facts, token: None });
        log.apply(&Entry::RaiseLevel { level });
        log
    }

    fn apply(&mut self, entry: &Entry) -> EntryResponse {
        self.index += 1;
        self.state.apply(self.index, entry)
    }

    fn amendment(&self, expected: u64, items: &[(&str, Option<&str>)]) -> Amendment {
        let items = items.iter().map(|(key, value)| ((*key).into(), value.map(Into::into))).collect();
        Amendment { expected, requests: vec![(self.index.to_string(), String::new())], items, ..Amendment::default() }
    }

    fn amend(&mut self, amendment: Amendment) -> EntryResponse {
        self.apply(&Entry::Amend(Arc::new(amendment)))
    }

    fn set(&mut self, items: &[(&str, Option<&str>)]) -> u64 {
        assert!(matches!(self.amend(self.amendment(self.state.revision(), items)), EntryResponse::Revision(_)));
        self.state.revision()
    }

    fn items(&self) -> &ConfigItems {
        self.state.config_items().expect("items")
    }
}

#[test]
fn needs_its_level_and_then_excludes_documents() {
    let mut log = ItemLog::at_level(SCALE_LEVEL - 1);
    let refused = EntryResponse::Refused(EntryRefusal::BadLevel);
    assert_eq!(log.amend(log.amendment(0, &[("a", Some("1"))])), refused);
    log.apply(&Entry::Configure { expected: 0, document: "old".into() });
    log.apply(&Entry::RaiseLevel { level: SCALE_LEVEL });
    let expected = log.set(&[("a", Some("1"))]);
    assert_eq!(log.apply(&Entry::Configure { expected, document: "new".into() }), refused);
    assert_eq!(log.state.revisions().map(|(_, text)| text).collect::<Vec<_>>(), ["old"], "still in the history");
}

#[test]
fn only_overlapping_changes_conflict() {
    let mut log = ItemLog::at_level(SCALE_LEVEL);
    let seen = log.set(&[]);
    let other = log.set(&[("a", Some("1"))]);
    let conflict = |revision| EntryResponse::Refused(EntryRefusal::OtherRevision(revision));
    assert_eq!(log.amend(log.amendment(seen, &[("a", None)])), conflict(other));
    assert_eq!(log.amend(Amendment { is_exclusive: true, ..log.amendment(seen, &[("b", None)]) }), conflict(other));
    assert_eq!(log.amend(log.amendment(seen, &[("b", Some("2"))])), EntryResponse::Revision(log.index));
    let seen = log.index;
    log.amend(Amendment { is_exclusive: true, ..log.amendment(seen, &[("c", Some("3"))]) });
    assert_eq!(log.amend(log.amendment(seen, &[("d", None)])), conflict(seen + 1));
}

#[test]
fn repeated_amendment_is_applied_once() {
    let mut log = ItemLog::at_level(SCALE_LEVEL);
    let amendment = log.amendment(0, &[("a", Some("1"))]);
    let first = log.amend(amendment.clone());
    let newest = log.set(&[("a", None)]);
    assert_eq!((log.amend(amendment), log.items().at(newest)), (first, Some(Vec::new())));
}

#[test]
fn oversized_change_leaves_no_trace() {
    let mut log = ItemLog::at_level(SCALE_LEVEL);
    let half = "x".repeat(ITEMS_BYTES_MAX / 2);
    let full = log.set(&[("a", Some(&half)), ("b", Some("1"))]);
    let before = log.state.clone();
    let answer = log.amend(log.amendment(full, &[("b", None), ("c", Some(&half))]));
    assert!(answer == EntryResponse::Refused(EntryRefusal::TooMany) && log.state == before);
    log.set(&[("a", None)]);
    assert_eq!(log.items().at(full).map(|items| items.len()), Some(2), "the last change can be undone");
}

#[test]
fn history_is_bounded() {
    let mut log = ItemLog::at_level(SCALE_LEVEL);
    let first = log.set(&[]);
    (0..AMENDMENTS_KEPT).for_each(|_| _ = log.set(&[("a", Some("1"))]));
    assert_eq!((log.items().revisions().len(), log.items().changes_since(first)), (AMENDMENTS_KEPT, None));
    assert!(matches!(log.amend(log.amendment(first, &[("b", None)])), EntryResponse::Refused(_)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(4), ..ProptestConfig::default() })]

    #[test]
    fn every_revision_can_be_rebuilt(
        changes in prop::collection::vec(prop::collection::vec(("[a-d]", prop::option::of("[0-9]")), 0..4), 1..12),
    ) {
        let (mut log, mut model, mut history) = (ItemLog::at_level(SCALE_LEVEL), BTreeMap::new(), Vec::new());
        for items in &changes {
            let items: Vec<_> = items.iter().map(|(key, value)| (key.as_str(), value.as_deref())).collect();
            model.extend(items.iter().map(|(key, value)| (Arc::<str>::from(*key), value.map(Arc::<str>::from))));
            model.retain(|_, value| value.is_some());
            history.push((log.set(&items), model.clone()));
        }
        log.state = state_from_bytes(&to_bytes(&log.state)).expect("a state");
        for (revision, mut items) in history {
            prop_assert_eq!(log.items().at(revision), Some(items.clone().into_iter().collect()));
            items.extend(log.items().changes_since(revision).expect("kept"));
            items.retain(|_, value| value.is_some());
            prop_assert_eq!(&items, &model);
        }
    }
}

#[test]
fn minor_revisions_alone_are_no_settings() {
    for has_document in [false, true] {
        let mut log = ItemLog::at_level(SCALE_LEVEL);
        if has_document {
            log.apply(&Entry::Configure { expected: 0, document: r#"{"minor":true}"#.into() });
        }
        for number in 0..AMENDMENTS_KEPT {
            let amendment = log.amendment(log.state.revision(), &[("", Some(&number.to_string()))]);
            log.amend(Amendment { is_exclusive: true, note: r#"{"whole":false,"minor":true}"#.into(), ..amendment });
            assert_eq!(log.state.settings_revision(), 0);
        }
    }
}

#[test]
fn minor_revisions_push_nothing_out_of_the_history() {
    let mut log = ItemLog::at_level(SCALE_LEVEL);
    let mut kept = Vec::new();
    for round in 0..3 {
        kept.push((log.set(&[("a", Some(&round.to_string()))]), log.items().at(log.state.revision())));
        for number in 0..AMENDMENTS_KEPT / 2 {
            let records = format!("{round} {number:10000}");
            let amendment = log.amendment(log.state.revision(), &[("", Some(&records))]);
            log.amend(Amendment { is_exclusive: true, note: r#"{"whole":true,"minor":true}"#.into(), ..amendment });
        }
    }
    assert_eq!(log.state.settings_revision(), kept[2].0);
    assert!(kept.iter().all(|(revision, items)| items.is_some() && log.items().at(*revision) == *items));
    assert_eq!(log.items().revisions().len(), kept.len() + crate::limits::MINOR_AMENDMENTS_KEPT);
}
