//! A recorder on a real folder, in virtual time.

use std::fs;
use std::sync::mpsc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weft_media::testing::{cam, frame};
use weft_proto::media::Unit;
use weft_proto::time::WallClock;

use super::Recorders;
use crate::local::GapCause;
use crate::testing::{Disk, START};

/// Frames of 20 ms.
const FRAMES_PER_SECOND: i64 = 50;

/// Blocks the writers at their next new file, until the sender is dropped.
fn pause(disk: &Disk) -> mpsc::Sender<()> {
    let files = disk.context.files.clone();
    let (resume, resumed) = mpsc::channel();
    let (pause, paused) = mpsc::channel();
    std::thread::spawn(move || {
        let _locked = files.begun.lock();
        pause.send(()).unwrap();
        resumed.recv().unwrap_err();
    });
    paused.recv().unwrap();
    resume
}

/// Publishes for this long while the disk does not respond, and returns the microseconds that are then on it.
async fn recorded_after_a_pause(seconds: i64) -> i64 {
    let disk = Disk::new("paths: {cam: {record: yes}}");
    tokio::time::pause();
    let recorders = Recorders::start(&disk.node.services, disk.context.clone(), actix::Arbiter::current());
    let mut publication = disk.node.publish().await;
    let paused = pause(&disk);
    for number in 0..seconds * FRAMES_PER_SECOND {
        let ticks = number * frame(1).dts;
        publication.push(Unit { pts: ticks, dts: ticks, ..frame(0) });
        publication.flush().unwrap();
        tokio::time::advance(Duration::from_millis(20)).await;
    }
    drop(paused);
    tokio::time::resume();
    recorders.finish().await;
    disk.summaries().await.iter().map(|segment| segment.duration_micros).sum()
}

#[actix::test]
async fn recorder_waits_a_minute_for_its_disk() {
    assert_eq!(recorded_after_a_pause(55).await, 55_000_000);
}

#[actix::test]
async fn backlog_of_a_hung_disk_is_bounded() {
    assert!(recorded_after_a_pause(120).await < 80_000_000);
}

/// Publishes while the disk works, pauses or refuses files in turn. Returns the causes of the gaps.
async fn check_gaps(seed: u64) -> Vec<GapCause> {
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = Disk::new("");
    // The wall clock does not follow virtual time, so the publisher dates the frames.
    let keys = "record: yes, useAbsoluteTimestamp: yes, recordSegmentDuration: 2s, recordPath: 'FOLDER/r/%path/%s-%f'";
    disk.configure(&format!("paths: {{cam: {{{keys}}}}}"));
    let [folder, aside] = ["r/cam", "aside"].map(|name| disk.folder.path().join(name));
    tokio::time::pause();
    let recorders = Recorders::start(&disk.node.services, disk.context.clone(), actix::Arbiter::current());
    let mut publication = disk.node.publish().await;
    let mut numbers = 0..;
    for turn in 0..5 {
        let is_paused = turn % 2 == 1 && rng.random_bool(0.5);
        let is_refusing = turn % 2 == 1 && !is_paused;
        if is_refusing {
            fs::rename(&folder, &aside).unwrap();
            disk.touch("r/cam");
        }
        let paused = is_paused.then(|| pause(&disk));
        let seconds = rng.random_range(if is_paused { 50..130 } else { 5..15 });
        for number in numbers.by_ref().take((seconds * FRAMES_PER_SECOND) as usize) {
            let ticks = number * frame(1).dts;
            let captured = Some(WallClock::from_unix_micros(START + number * 20_000));
            publication.push(Unit { pts: ticks, dts: ticks, captured, ..frame(0) });
            publication.flush().unwrap();
            tokio::time::advance(Duration::from_millis(20)).await;
            if !is_paused && number % FRAMES_PER_SECOND == 0 {
                // Paused time moves on by itself only when no write is running.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
        drop(paused);
        if is_refusing {
            fs::remove_file(&folder).unwrap();
            fs::rename(&aside, &folder).unwrap();
        }
    }
    tokio::time::resume();
    recorders.finish().await;

    let mut segments = disk.summaries().await;
    segments.sort_by_key(|segment| segment.start_micros);
    let gaps = disk.context.files.gaps.of(&cam());
    let holes = segments.windows(2).map(|pair| pair[0].end_micros()..pair[1].start_micros);
    let holes: Vec<_> = holes.filter(|hole| hole.end - hole.start > 2_000_000).collect();
    let listed: Vec<_> = gaps.iter().map(|gap| &gap.dates).filter(|gap| gap.end - gap.start > 2_000_000).collect();
    let is_close = |one: i64, other: i64| one.abs_diff(other) < 100_000;
    let agree =
        holes.iter().zip(&listed).all(|(hole, gap)| is_close(hole.start, gap.start) && is_close(hole.end, gap.end));
    assert!(agree && holes.len() == listed.len(), "seed {seed}: {holes:?} are listed as {gaps:?}");
    gaps.iter().map(|gap| gap.cause).collect()
}

#[actix::test]
async fn no_gap_is_silent() {
    let mut causes = Vec::new();
    for seed in 0..std::env::var("WEFT_MODEL_SEEDS").map_or(8, |seeds| seeds.parse().unwrap()) {
        causes.extend(check_gaps(seed).await);
    }
    assert!(causes.contains(&GapCause::DiskSlow) && causes.contains(&GapCause::WriteFailed), "{causes:?}");
}
