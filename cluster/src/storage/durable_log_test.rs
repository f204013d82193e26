use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use super::*;

/// Opens a log in `folder`.
fn durable_log(folder: &Path) -> DurableLog {
    DurableLog::open(&folder.join("log"), Arc::default()).unwrap()
}

/// Appends an entry and returns the receiver of its acknowledgement.
fn append(durable_log: &mut DurableLog, index: u64) -> Receiver<io::Result<()>> {
    let (told, answer) = sync_channel(1);
    durable_log.commit(
        vec![Write::Append(vec![(index, vec![index as u8; 100])])],
        vec![Box::new(move |result| drop(told.send(result)))],
    );
    answer
}

fn indexes(image: &DiskImage) -> Vec<u64> {
    image.log.keys().copied().collect()
}

fn full() -> io::Error {
    io::Error::from(io::ErrorKind::StorageFull)
}

#[test]
fn failed_write_is_acknowledged_after_rewrite() {
    let place = tempfile::tempdir().unwrap();
    let (folder, away) = (place.path().join("data"), place.path().join("away"));
    fs::create_dir(&folder).unwrap();
    let mut durable_log = durable_log(&folder);
    append(&mut durable_log, 1).recv().unwrap().unwrap();
    durable_log.fail(&full());
    let second = append(&mut durable_log, 2);
    let failure = durable_log.health.failure().unwrap();
    assert!(failure.waits && failure.cause.contains(&full().to_string()), "{failure:?}");
    // The rewrite fails too.
    fs::rename(&folder, &away).unwrap();
    durable_log.recover();
    assert_eq!(second.try_recv().err(), Some(TryRecvError::Empty), "only durable writes are acknowledged");
    fs::rename(&away, &folder).unwrap();
    durable_log.recover();
    second.recv().unwrap().unwrap();
    assert_eq!((durable_log.health.failure(), durable_log.retry_in()), (None, None));
    append(&mut durable_log, 3).recv().unwrap().unwrap();
    drop(durable_log);
    assert_eq!(indexes(&self::durable_log(&folder).load().unwrap()), [1, 2, 3]);
}

#[test]
fn standalone_node_acknowledges_at_once() {
    let place = tempfile::tempdir().unwrap();
    let mut durable_log = durable_log(place.path());
    durable_log.health.stand_alone();
    durable_log.fail(&full());
    append(&mut durable_log, 1).recv().unwrap().unwrap();
    assert_eq!(durable_log.health.failure().map(|failure| failure.waits), Some(false));
    durable_log.recover();
    drop(durable_log);
    assert_eq!(indexes(&self::durable_log(place.path()).load().unwrap()), [1]);
}

#[test]
fn idle_log_stores_its_commit_index() {
    let place = tempfile::tempdir().unwrap();
    let mut log = durable_log(place.path());
    log.commit(vec![Write::Committed(vec![7])], Vec::new());
    assert_eq!((log.file.load().unwrap().committed, log.idle_timeout()), (None, Some(FLUSH_AFTER)));
    log.on_idle();
    assert_eq!((log.file.load().unwrap().committed, log.idle_timeout()), (Some(vec![7]), None));
}
