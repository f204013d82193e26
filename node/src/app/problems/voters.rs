//! Says how many more voters the cluster can lose, and checks that it has one to spare.

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::text::count;
use weft_cluster::membership::{MemberStatus, NodeStatus};

/// Puts the figure of [`MemberStatus::spare_voters`] into words, after "the cluster", for one that has a quorum.
pub(crate) fn describe_spare(spare: i32) -> String {
    match usize::try_from(spare) {
        Ok(0) => "can lose no more voters".to_owned(),
        Ok(spare) => format!("can lose {}", count(spare, "more voter")),
        Err(_) => "needs voters that are draining or do not keep up with the log".to_owned(),
    }
}

/// Reports what the problem of a single node does not show. A lone voter is `singleVoter`.
pub(super) fn check(status: &MemberStatus) -> Vec<ProblemFinding> {
    let voters = status.raft_status.voters.len();
    if !status.quorum || voters < 2 {
        return Vec::new();
    }
    let mut subjects: Vec<&NodeStatus> = status.nodes.iter().filter(|node| node.voter).collect();
    let (cause, remedy) = if status.spare_voters() < 0 {
        subjects.retain(|node| !node.is_dependable());
        (
            format!(
                "only {} of the {voters} voters can be relied on; these are draining, down or behind",
                voters - subjects.len()
            ),
            "do not stop them all; end a drain with `weft cluster undrain`, or take one out with `weft cluster retire`",
        )
    } else if voters == 2 {
        ("the cluster has 2 voters, and no quorum if either fails".to_owned(), "add a third node; a witness is enough")
    } else {
        return Vec::new();
    };
    let finding = |node: &NodeStatus| {
        ProblemFinding::new(ProblemCode::NoSpareVoter, SubjectKind::Node, &node.facts.name, &cause, remedy)
    };
    subjects.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use weft_cluster::ownership::{MemberState, NodeId};

    use super::super::testing::{described, healthy};
    use super::*;

    #[test]
    fn only_dependable_voters_count() {
        assert_eq!(healthy().spare_voters(), 1);
        let faults: [fn(&mut NodeStatus); 5] = [
            |node| node.state = MemberState::Down,
            |node| node.state = MemberState::Draining,
            |node| node.suspect = true,
            |node| node.stores_log = false,
            |node| node.is_lagging = true,
        ];
        for fault in faults {
            let mut status = healthy();
            fault(&mut status.nodes[2]);
            assert_eq!((status.spare_voters(), check(&status)), (0, Vec::new()));
            assert_eq!([1, 2].map(|node| status.spare_voters_without(NodeId(node))), [-1, 0]);
            assert_eq!([1, 2].map(|node| status.spare_voters_after_removing(NodeId(node))), [-1, 0]);
        }
    }

    #[test]
    fn learner_replaces_a_removed_voter() {
        let mut status = healthy();
        status.nodes.push(NodeStatus { id: NodeId(3), voter: false, ..status.nodes[0].clone() });
        assert_eq!(status.spare_voters_without(NodeId(0)), 0);
        assert_eq!(status.spare_voters_after_removing(NodeId(0)), 1);
    }

    #[test]
    fn second_drain_is_a_problem() {
        let mut status = healthy();
        status.nodes[1..].iter_mut().for_each(|node| node.state = MemberState::Draining);
        let found = described(check(&status));
        assert!(found.len() == 2 && found[0].starts_with("noSpareVoter b: only 1 of the 3 voters"), "{found:?}");
    }
}
