use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use super::*;

/// A log in a folder of its own.
fn durable_log(folder: &Path) -> DurableLog {
    DurableLog::open(&folder.join("log"), Arc::default()).unwrap()
}

/// Writes an entry; says when it counts.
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
fn what_cannot_be_written_counts_when_it_can() {
    let place = tempfile::tempdir().unwrap();
    let (folder, away) = (place.path().join("data"), place.path().join("away"));
    fs::create_dir(&folder).unwrap();
    let mut durable_log = durable_log(&folder);
    append(&mut durable_log, 1).recv().unwrap().unwrap();
    durable_log.fail(&full());
    let second = append(&mut durable_log, 2);
    let failure = durable_log.health.failure().unwrap();
    assert!(failure.waits && failure.cause.contains(&full().to_string()), "{failure:?}");
    // There is still no place for it.
    fs::rename(&folder, &away).unwrap();
    durable_log.mend();
    assert_eq!(second.try_recv().err(), Some(TryRecvError::Empty), "nothing is acknowledged that is not on the disk");
    fs::rename(&away, &folder).unwrap();
    durable_log.mend();
    second.recv().unwrap().unwrap();
    assert_eq!((durable_log.health.failure(), durable_log.rest()), (None, None));
    append(&mut durable_log, 3).recv().unwrap().unwrap();
    drop(durable_log);
    assert_eq!(indexes(&self::durable_log(&folder).load().unwrap()), [1, 2, 3]);
}

#[test]
fn a_node_that_is_alone_does_not_wait_for_its_disk() {
    let place = tempfile::tempdir().unwrap();
    let mut durable_log = durable_log(place.path());
    durable_log.health.stand_alone();
    durable_log.fail(&full());
    append(&mut durable_log, 1).recv().unwrap().unwrap();
    assert_eq!(durable_log.health.failure().map(|failure| failure.waits), Some(false));
    durable_log.mend();
    drop(durable_log);
    assert_eq!(indexes(&self::durable_log(place.path()).load().unwrap()), [1]);
}
