//! Combines entries with the same cause, and keeps the list short. Performs no I/O.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::code::ProblemCode;
use super::problem::{PROBLEM_PATHS_MAX, ProblemEntry};

/// Entries of one code in the list of problems. The last one stands for all further causes.
const PROBLEMS_PER_CODE_MAX: usize = 10;

/// Subjects, and nodes, that one entry of that list names. Further subjects are counted.
pub const PROBLEM_NAMES_MAX: usize = 100;

/// Precedes the cause of the entry that stands for the rest of its code.
const VARIOUS_CAUSES: &str = "various causes, such as: ";

/// Returns one entry for each cause, the most urgent first. Of one code, the newest causes share the last entry.
pub fn summarize(problems: impl IntoIterator<Item = ProblemEntry>) -> Vec<ProblemEntry> {
    let mut by_cause = BTreeMap::<_, ProblemEntry>::new();
    for problem in problems {
        match by_cause.entry((
            problem.code.clone(),
            problem.subject.kind,
            problem.cause.clone(),
            problem.remedy.clone(),
        )) {
            Entry::Vacant(entry) => drop(entry.insert(problem)),
            Entry::Occupied(mut entry) => absorb(entry.get_mut(), problem),
        }
    }
    let mut distinct: Vec<ProblemEntry> = by_cause.into_values().collect();
    distinct.sort_by_cached_key(|it| {
        (it.severity, ProblemCode::parse(&it.code), it.code.clone(), it.subject.kind, it.since.clone())
    });

    let mut list: Vec<ProblemEntry> = Vec::new();
    let mut similar = 0;
    for problem in distinct {
        let is_similar =
            list.last().is_some_and(|last| last.code == problem.code && last.subject.kind == problem.subject.kind);
        similar = if is_similar { similar + 1 } else { 1 };
        match list.last_mut() {
            Some(last) if similar > PROBLEMS_PER_CODE_MAX => {
                if !last.cause.starts_with(VARIOUS_CAUSES) {
                    last.cause.insert_str(0, VARIOUS_CAUSES);
                }
                absorb(last, problem);
            }
            _ => list.push(problem),
        }
    }
    list
}

fn absorb(entry: &mut ProblemEntry, other: ProblemEntry) {
    let left_out = add_names(&mut entry.subject.names, other.subject.names);
    entry.subject.omitted = entry.subject.omitted.saturating_add(other.subject.omitted).saturating_add(left_out);
    add_names(&mut entry.nodes, other.nodes);
    entry.paths.extend(other.paths);
    entry.paths.sort_unstable();
    entry.paths.truncate(PROBLEM_PATHS_MAX);
    // Times in this format sort as text.
    if other.since < entry.since {
        entry.since = other.since;
    }
}

/// Adds names to a sorted list. Returns how many did not fit.
fn add_names(names: &mut Vec<String>, more: Vec<String>) -> usize {
    for name in more {
        if let Err(index) = names.binary_search(&name) {
            names.insert(index, name);
        }
    }
    let left_out = names.len().saturating_sub(PROBLEM_NAMES_MAX);
    names.truncate(PROBLEM_NAMES_MAX);
    left_out
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::super::problem::{ProblemFinding, SubjectKind};
    use super::*;

    fn problem(code: ProblemCode, node: &str, subject: &str, cause: &str, second: u64) -> ProblemEntry {
        let since = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        ProblemFinding::new(code, SubjectKind::Path, subject, cause, "").to_problem(node, since)
    }

    #[test]
    fn one_cause_gives_one_entry() {
        let list = summarize([
            problem(ProblemCode::SourceFailing, "b", "yard", "refused", 9),
            problem(ProblemCode::SourceFailing, "a", "door", "refused", 5),
            problem(ProblemCode::SourceFailing, "a", "till", "401", 7),
            problem(ProblemCode::NotRecorded, "a", "safe", "401", 8),
        ]);
        let headlines: Vec<String> = list.iter().map(ProblemEntry::headline).collect();
        let expected =
            ["Not being recorded: safe (on a)", "Source failing: door, yard (on a, b)", "Source failing: till (on a)"];
        assert_eq!(headlines, expected);
        assert_eq!(list[1].since, "1970-01-01T00:00:05.000Z");
    }

    #[test]
    fn ten_thousand_causes_give_a_short_list() {
        let of_node = |node: &'static str| {
            summarize((0..10_000).map(move |number| {
                let name = format!("{node}{number}");
                problem(ProblemCode::SourceFailing, node, &name, &format!("cannot connect to {name}"), number)
            }))
        };
        let list = summarize([of_node("a"), of_node("b")].concat());
        assert_eq!(list.len(), PROBLEMS_PER_CODE_MAX);
        assert_eq!(list.iter().map(|it| it.subject.names.len() + it.subject.omitted).sum::<usize>(), 20_000);
        assert!(list.iter().all(|it| it.subject.names.len() <= PROBLEM_NAMES_MAX));
        assert_eq!(list[PROBLEMS_PER_CODE_MAX - 1].cause.matches(VARIOUS_CAUSES).count(), 1);
    }
}
