use std::fs;

use super::files::{CAMERA_EVENTS, EDITS};
use super::*;

fn numbers(folder: &DataFolder) -> StateFile<Vec<u32>> {
    StateFile::new(folder, CAMERA_EVENTS)
}

#[test]
fn ephemeral_folder_keeps_nothing() {
    let folder = DataFolder::default();
    assert!(numbers(&folder).save(&vec![1]));
    assert_eq!(numbers(&folder).read().unwrap(), None);
    assert!(folder.faults().is_empty() && !folder.has_state());
}

#[test]
fn damaged_file_is_a_problem_until_replaced() {
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join(CAMERA_EVENTS), r#"["secret"]"#).unwrap();
    let folder = DataFolder::at(place.path());
    assert_eq!(numbers(&folder).load(), None);
    let cause = &folder.faults()[0].cause;
    assert!(cause.contains("damaged at line 1") && !cause.contains("secret"), "{cause}");
    assert!(numbers(&folder).save(&vec![1]));
    assert_eq!((numbers(&folder).load(), folder.faults()), (Some(vec![1]), Vec::new()));
}

/// A link to nowhere is unreadable even for root.
#[cfg(all(unix, feature = "testing"))]
#[test]
fn unreadable_file_is_left_alone() {
    let place = tempfile::tempdir().unwrap();
    let link = place.path().join(CAMERA_EVENTS);
    crate::sys::fs::symlink("elsewhere", &link).unwrap();
    let folder = DataFolder::at(place.path());
    folder.check().unwrap();
    assert!(!numbers(&folder).save(&vec![1]));
    assert!(link.is_symlink());
    assert!(folder.faults()[0].cause.contains("cannot read"));

    crate::sys::fs::symlink("elsewhere", place.path().join(EDITS)).unwrap();
    assert!(folder.check().unwrap_err().to_string().contains("edits.json"));
}

#[test]
fn read_only_folder_is_read() {
    let place = tempfile::tempdir().unwrap();
    let folder = DataFolder::at(place.path());
    StateFile::new(&folder, EDITS).write(&1).unwrap();
    folder.refuse_writes();
    let file = StateFile::<u32>::new(&folder, EDITS);
    assert!(!file.save(&2) && file.remove().is_err());
    assert_eq!(file.read().unwrap(), Some(1));
    assert_eq!(folder.faults(), [], "the folder is the problem, and not each of its files");
}

#[test]
fn failed_write_is_a_problem_until_one_succeeds() {
    let place = tempfile::tempdir().unwrap();
    let folder = DataFolder::at(&place.path().join("data"));
    assert!(!numbers(&folder).save(&vec![1]));
    assert!(folder.faults()[0].cause.contains("cannot write"));
    fs::create_dir(place.path().join("data")).unwrap();
    assert!(numbers(&folder).save(&vec![1]));
    assert_eq!(folder.faults(), []);
}
