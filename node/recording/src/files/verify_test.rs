//! Verification of whole, cut and overwritten files.

use std::fs;
use std::time::Instant;

use tempfile::TempDir;
use weft_proto::wire::recording::{SegmentHealth, VerifyProgress};

use super::verify;
use crate::testing::Disk;

/// Verifies in the smallest steps, and also returns their number.
fn health(file: &str, content: &[u8]) -> (SegmentHealth, usize) {
    fs::write(file, content).unwrap();
    let (mut offset, mut steps) = (0, 1);
    loop {
        match verify::check(file, offset, Instant::now()) {
            VerifyProgress::ContinueAt(next) => (offset, steps) = (next, steps + 1),
            VerifyProgress::Done(health) => return (health, steps),
            VerifyProgress::NotFound => panic!("{file} is missing"),
        }
    }
}

#[actix::test]
async fn mp4_damage_differs_from_interruption() {
    let disk = Disk::new("");
    let (mut writer, events) = (disk.writer(), disk.events());
    disk.write(&mut writer, &events[..4]).unwrap();
    let file = disk.summaries().await.remove(0).file;
    let open = fs::read(&file).unwrap();
    disk.write(&mut writer, &events[4..]).unwrap();
    let closed = fs::read(&file).unwrap();
    let health = |content: &[u8]| health(&file, content);
    let last_part = |file: &[u8]| file.windows(4).rposition(|kind| kind == b"moof").unwrap() - 4;

    assert!(matches!(health(&closed), (SegmentHealth::Intact, 3..)));
    for length in (last_part(&open)..=open.len()).chain([0]) {
        assert_eq!(health(&open[..length]).0, SegmentHealth::Unfinished, "{length}");
    }
    let zeroed = |file: &[u8]| [&file[..last_part(file)], &[0; 500]].concat();
    let mut no_track = closed.clone();
    let track_id = closed.windows(4).rposition(|kind| kind == b"tfhd").unwrap() - 4;
    no_track[track_id] = 0x7f;
    for damaged in [&closed[..last_part(&closed) + 20], &zeroed(&closed), &zeroed(&open), &no_track, b"no MP4"] {
        assert!(matches!(health(damaged).0, SegmentHealth::Damaged(_)), "{} bytes", damaged.len());
    }
}

#[test]
fn mpegts_needs_its_sync_bytes() {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("1.ts").display().to_string();
    let health = |content: &[u8]| health(&file, content);
    let mut packets = vec![0x47; 188 * 6000];
    assert_eq!(health(&packets), (SegmentHealth::Intact, 2));
    assert_eq!(health(&packets[..1000]).0, SegmentHealth::Unfinished);
    packets[188 * 5900] = 0;
    assert_eq!(health(&packets).0, SegmentHealth::Damaged("invalid data at byte 1109200".into()));
}
