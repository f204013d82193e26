//! A recorder on a real folder, in virtual time.

use std::sync::mpsc;
use std::time::Duration;

use weft_media::testing::frame;
use weft_proto::media::Unit;

use super::Recorders;
use crate::testing::Disk;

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
