//! Takes over the problems that the recorders, the uploader and the retention keep.

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_recording::Recording;
use weft_recording::problems::{DISKS, ProblemKind};

pub(super) fn check(node: &str, recording: &Recording) -> Vec<ProblemFinding> {
    recording
        .all_problems()
        .into_iter()
        .map(|(kind, subject, message)| finding(node, kind, &subject, &message))
        .collect()
}

fn finding(node: &str, kind: ProblemKind, subject: &str, message: &str) -> ProblemFinding {
    use SubjectKind::{File, Node, Path, Setting, Storage};
    let is_on_disks = subject == DISKS;
    let place = if is_on_disks { Node } else { Storage };
    let (code, subject_kind, remedy) = match kind {
        ProblemKind::Stopped => (ProblemCode::NotRecorded, Path, "recording resumes by itself once the cause is gone"),
        ProblemKind::CopyMissing => {
            (ProblemCode::CopyMissing, Path, "start or add such a node, or set `recordCopies: 1`")
        }
        ProblemKind::StorageDown => {
            (ProblemCode::StorageDown, Storage, "check the storage, its credentials or its mount")
        }
        ProblemKind::UploadFails => {
            (ProblemCode::UploadFailing, Storage, "check the storage's permissions and its space")
        }
        ProblemKind::ForeignStorage => (ProblemCode::StorageForeign, Storage, "uploads continue meanwhile"),
        ProblemKind::Versioned => {
            (ProblemCode::StorageVersioned, Storage, "this note stays as long as the bucket keeps versions")
        }
        ProblemKind::Unreadable => (ProblemCode::FolderUnreadable, File, "check its permissions and its disk"),
        ProblemKind::DiskMissing => (
            ProblemCode::DiskMissing,
            File,
            "move new recordings aside and mount it, or run `weft recordings forget` with this folder",
        ),
        ProblemKind::Undeletable => {
            (ProblemCode::FootageUndeletable, place, "check the permissions; deleting is retried")
        }
        ProblemKind::Held => (ProblemCode::FootageHeld, place, "to keep them, restore the key or correct the clock"),
        ProblemKind::Clock => (ProblemCode::ClockWrong, Node, "all nodes need the same time"),
        ProblemKind::Kept => (ProblemCode::FootageKept, Setting, "they use space until then"),
        ProblemKind::Unconfigured => {
            (ProblemCode::FootageUnconfigured, place, "`weft recordings status` lists the footage")
        }
        ProblemKind::Bookkeeping => {
            (ProblemCode::BookkeepingFailing, File, "check the file's permissions and its disk")
        }
        ProblemKind::Backlog if is_on_disks => {
            (ProblemCode::UploadBacklog, Node, "restore the `recordUploadPath` or the scope until they are uploaded")
        }
        ProblemKind::Backlog => (ProblemCode::UploadBacklog, Storage, "lower the bitrates, or use a faster line"),
    };
    let (subject, cause) = match subject_kind {
        Node => (node, message),
        // The message begins with the path. Without it, paths with the same cause share an entry.
        Path => (subject, message.split_once(": ").map_or(message, |(_, cause)| cause)),
        _ => (subject, message),
    };
    ProblemFinding::new(code, subject_kind, subject, cause, remedy)
}
