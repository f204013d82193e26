//! Checks that the recorded claims are linearizable.
//!
//! The model is a single counter: each granted claim takes the next epoch. Epochs are unique, so only one order can
//! explain a history and no search is needed (Herlihy and Wing 1990, section 2.2). In that order, each claim must
//! follow every claim that returned before it started, and no epoch may have two owners. A failed claim may or may not
//! have taken effect; both are allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{ClaimRecord, Observations};

/// Counts claims whose epoch does not exceed that of a claim that returned earlier. `None` if too few to compare.
pub(crate) fn out_of_order(claims: &[ClaimRecord]) -> Option<usize> {
    let granted = || claims.iter().filter_map(|claim| Some((claim.time.start..claim.read_ns, claim.epoch()?)));
    let mut highest: BTreeMap<u64, u64> = granted().map(|(time, epoch)| (time.end, epoch)).collect();
    highest.values_mut().fold(0, |before, epoch| {
        *epoch = before.max(*epoch);
        *epoch
    });
    let is_late = |(time, epoch): &(Range<u64>, u64)| {
        highest.range(..time.start).next_back().is_some_and(|(_, before)| epoch <= before)
    };
    (highest.len() > 1).then(|| granted().filter(is_late).count())
}

/// Counts epochs with two owners, and epochs that decreased on a running node.
pub(crate) fn owner_conflicts(seen: &Observations) -> usize {
    let watched = || seen.nodes.values().flat_map(|node| &node.owners);
    let of_streams = watched().flat_map(|(path, spans)| spans.iter().map(move |span| (path, span.epoch, &span.owner)));
    let of_claims = seen
        .claims
        .iter()
        .filter_map(|claim| claim.ownership.as_ref().map(|(owner, epoch)| (&claim.path, *epoch, owner)));
    let ownerships: BTreeSet<_> = of_streams.chain(of_claims).collect();
    let epochs: BTreeSet<_> = ownerships.iter().map(|(path, epoch, _)| (path, epoch)).collect();
    let fell = watched()
        .flat_map(|(_, spans)| spans.windows(2))
        .filter(|pair| pair[1].follows_directly && pair[1].epoch < pair[0].epoch);
    ownerships.len() - epochs.len() + fell.count()
}

/// Counts how often a stream got a new epoch since the method began, even on the same node.
pub(crate) fn epoch_changes(seen: &Observations) -> usize {
    let owners = seen.owners();
    let successors = owners.values().flat_map(|epochs| epochs.values().skip(1));
    successors.filter(|(_, at_ns)| *at_ns > seen.began_ns()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(node: &str, time: Range<u64>, epoch: u64) -> ClaimRecord {
        ClaimRecord {
            path: "p".into(),
            node: node.into(),
            read_ns: time.end,
            time,
            is_granted: true,
            ownership: Some((node.into(), epoch)),
        }
    }

    #[test]
    fn only_concurrent_claims_may_reorder() {
        assert_eq!(out_of_order(&[claim("a", 0..5, 8), claim("b", 1..6, 7), claim("c", 7..8, 9)]), Some(0));
        assert_eq!(out_of_order(&[claim("a", 0..5, 9), claim("b", 1..6, 7), claim("c", 7..8, 8)]), Some(1));
        assert_eq!(out_of_order(&[]), None);
    }

    #[test]
    fn detects_shared_and_decreasing_epochs() {
        let mut seen = Observations { claims: vec![claim("a", 0..5, 8), claim("b", 1..6, 9)], ..Default::default() };
        assert_eq!(owner_conflicts(&seen), 0);
        seen.claims.push(claim("c", 1..6, 9));
        assert_eq!(owner_conflicts(&seen), 1);
        for (epoch, follows_directly) in [(5, false), (4, false), (3, true)] {
            seen.nodes.entry("a".into()).or_default().note_owner("cam", ("a".into(), epoch), follows_directly, 0);
        }
        assert_eq!(owner_conflicts(&seen), 2);
    }

    #[test]
    fn reclaim_counts_as_epoch_change() {
        let mut seen = Observations::default();
        seen.begin(10);
        for (watcher, epoch, at_ns, changes) in [("a", 4, 1, 0), ("a", 5, 2, 0), ("b", 5, 11, 0), ("b", 6, 12, 1)] {
            seen.nodes.entry(watcher.into()).or_default().note_owner("cam", ("a".into(), epoch), true, at_ns);
            assert_eq!(epoch_changes(&seen), changes, "epoch {epoch} on {watcher}");
        }
    }
}
