//! Files in a temporary folder. Real streams are in the whole-system tests.

use std::fs;
use std::path::Path;

use weft_media::testing::cam;
use weft_proto::wire::recording::SegmentFile;

use crate::holder::Deletion;
use crate::testing::{Disk, START};
use crate::write::WriteError;

#[actix::test]
async fn truncated_file_ends_at_last_part() {
    let disk = Disk::new("");
    let (mut writer, events) = (disk.writer(), disk.events());
    disk.write(&mut writer, &events[..4]).unwrap();
    let file = disk.summaries().await.remove(0).file;
    let whole = fs::read(&file).unwrap();
    let mut durations = Vec::new();
    for length in (0..=whole.len()).rev() {
        fs::write(&file, &whole[..length]).unwrap();
        durations.push(disk.summaries().await.first().map(|summary| summary.duration_micros));
    }
    durations.dedup();
    assert_eq!(durations, [Some(3_000_000), Some(2_000_000), Some(1_000_000), None]);
}

#[actix::test]
async fn closed_file_that_was_cut_is_measured() {
    let disk = Disk::new("");
    disk.write(&mut disk.writer(), &disk.events()).unwrap();
    let file = disk.summaries().await.remove(0).file;
    let whole = fs::read(&file).unwrap();
    let position = |name: &[u8]| whole.windows(4).rposition(|kind| kind == name).unwrap() - 4;
    // The second has no index, like MediaMTX's files.
    let cuts = [whole.len() - 1, position(b"mfra"), position(b"mfra") - 1, position(b"moof"), position(b"moof") - 1];
    for (length, seconds) in cuts.into_iter().zip([3, 3, 2, 2, 1]) {
        fs::write(&file, &whole[..length]).unwrap();
        assert_eq!(disk.summaries().await[0].duration_micros, seconds * 1_000_000, "{length}");
    }
}

#[actix::test]
async fn no_file_is_overwritten() {
    let disk = Disk::new("");
    for _ in 0..2 {
        disk.write(&mut disk.writer(), &disk.events()).unwrap();
    }
    assert!(disk.has("r/cam/1800000000.mp4") && disk.has("r/cam/1800000001.mp4"));
    assert!(disk.summaries().await.iter().map(|it| (it.start_micros, it.duration_micros)).eq([(START, 3_000_000); 2]));
}

#[actix::test]
async fn writer_notices_deleted_file() {
    let disk = Disk::new("");
    let (mut writer, events) = (disk.writer(), disk.events());
    disk.write(&mut writer, &events[..2]).unwrap();
    assert_eq!(disk.holder.delete(cam(), START).await.unwrap(), Deletion::Deleted);
    assert!(matches!(disk.write(&mut writer, &events[2..]), Err(WriteError::Deleted { .. })));
    assert!(disk.context.files.open.lock().is_empty() && disk.has("r/cam"));
    assert!(disk.starts().await.is_empty());
}

#[actix::test]
async fn reads_are_limited_to_own_segments() {
    let disk = Disk::new("");
    let read = async |name: &str| {
        let name = format!("{}/{name}", disk.folder.path().display());
        disk.holder.read(SegmentFile { path: cam(), name }, 0..1).await.is_ok()
    };
    for name in ["r/cam/1800000000.mp4", "r/other/1800000000.mp4", "r/cam/notes.txt"] {
        disk.touch(name);
    }
    assert!(read("r/cam/1800000000.mp4").await);
    for name in ["r/other/1800000000.mp4", "r/cam/notes.txt", "r/cam/../other/1800000000.mp4"] {
        assert!(Path::new(disk.folder.path()).join(name).exists() && !read(name).await, "{name}");
    }
}
