//! Storage tests, including openraft's own test suite.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::disk::Disk;
use super::log::LogStore;
use super::state_machine::{Observer, StateMachine};
use super::types::TypeConfig;
use crate::Storage;
use crate::ownership::{Entry, EntryResponse, State};

struct NoopObserver;

impl Observer for NoopObserver {
    fn applied(&self, _: u64, _: &Entry, _: EntryResponse, _: &State) {}
    fn installed(&self, _: &State) {}
}

struct DiskStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for DiskStoreBuilder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let folder = tempfile::tempdir().unwrap();
        let disk = Arc::new(Storage::start(folder.path()).unwrap());
        let image = disk.load().unwrap();
        let log = LogStore::open(disk.clone(), &image).unwrap();
        let machine = StateMachine::open(disk, Arc::new(NoopObserver), image.snapshot.as_ref()).unwrap();
        Ok((folder, log, machine))
    }
}

#[test]
fn storage_passes_openraft_suite() {
    use openraft::rt::AsyncRuntime;
    super::runtime::ControlRuntime::run(Suite::test_all(DiskStoreBuilder)).unwrap();
}

#[test]
fn recovery_keeps_state_and_raises_epochs() {
    use weft_proto::id::{Epoch, PathName};
    use weft_proto::wire::raft as wire;
    use weft_proto::wire::to_bytes;

    use super::disk::Write;
    use super::{backup, begin_alone, read_backup, replay_log};
    use crate::ownership::{ClaimId, MemberInfo, NodeId, PublisherKind};

    let folder = tempfile::tempdir().unwrap();
    let disk = Storage::start(folder.path()).unwrap();
    let (a, b, path) = (NodeId(1), NodeId(2), PathName::new("cam").unwrap());
    let facts = MemberInfo { name: "a".into(), ..MemberInfo::default() };
    let id = ClaimId { node: b, incarnation: 1, number: 1 };
    let entries = [
        Entry::RaiseBase { base: 1000 },
        Entry::Join { node: a, facts: facts.clone(), token: None },
        Entry::Join { node: b, facts: MemberInfo::default(), token: None },
        Entry::NodeUp { node: b, incarnation: 1, facts: MemberInfo::default() },
        Entry::Claim { id, path: path.clone(), kind: PublisherKind::Pushed, now_micros: 5, take_over: false },
        Entry::Configure { expected: 0, document: "paths: {}".into() },
    ];
    let log = entries.into_iter().zip(1..).map(|(entry, index)| {
        let id = wire::LogId { term: 3, leader: b, index };
        (index, to_bytes(&wire::LogEntry { id, payload: wire::LogPayload::Entry(entry) }))
    });
    let (done, written) = std::sync::mpsc::channel();
    disk.write(Write::Append(log.collect()), Box::new(move |result| done.send(result).unwrap()));
    written.recv().unwrap().unwrap();

    let (state, term, last) = replay_log(&disk.load().unwrap()).unwrap();
    assert_eq!((term, last, state.paths().get(&path).unwrap().epoch), (3, 6, Epoch(1005)));
    assert!(read_backup(&backup(&state)).unwrap() == state, "the state has no tokens to omit");
    assert!(read_backup(b"something else").is_err());
    begin_alone(&disk, &state, (a, &facts), (term, last), 500).unwrap();

    let image = disk.load().unwrap();
    let (alone, term, last) = replay_log(&image).unwrap();
    assert_eq!((term, last, image.log.len()), (4, 7, 0));
    assert_eq!(alone.members().iter().map(|(node, _)| node).collect::<Vec<_>>(), [a]);
    assert!(alone.members().was_removed(b));
    assert_eq!(alone.paths().get(&path).unwrap().owner, None);
    assert_eq!(alone.configuration(), Some((6, "paths: {}")));
    assert!(alone.epoch(last + 1) > Epoch(1005), "{:?}", alone.epoch(last + 1));
    let machine = StateMachine::open(Arc::new(disk), Arc::new(NoopObserver), image.snapshot.as_ref()).unwrap();
    assert!(*machine.shared().read() == alone);
}

#[tokio::test]
async fn a_committed_configuration_survives_a_kill() {
    use openraft::storage::{IOFlushed, RaftLogStorage as _};
    use weft_proto::wire::{raft as wire, to_bytes};

    use super::disk::Write;
    use super::types;

    let [folder, after_kill] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let disk = Arc::new(Storage::start(folder.path()).unwrap());
    let mut log = LogStore::open(disk.clone(), &disk.load().unwrap()).unwrap();
    let wait_for = |write| {
        let (done, written) = std::sync::mpsc::channel();
        disk.write(write, Box::new(move |result| done.send(result).unwrap()));
        written.recv().unwrap().unwrap();
    };
    let id = wire::LogId { term: 1, leader: crate::ownership::NodeId(1), index: 0 };
    let payload = types::Payload::Normal(Entry::Configure { expected: 0, document: "{}".into() });
    log.append([types::LogEntry { log_id: types::log_id(id), payload }], IOFlushed::noop()).await.unwrap();
    wait_for(Write::Append(Vec::new()));
    log.save_committed(Some(types::log_id(id))).await.unwrap();
    // This write does not trigger a sync.
    wait_for(Write::Committed(to_bytes(&id)));

    for file in std::fs::read_dir(folder.path()).unwrap().flatten() {
        std::fs::copy(file.path(), after_kill.path().join(file.file_name())).unwrap();
    }
    assert_eq!(Storage::start(after_kill.path()).unwrap().load().unwrap().committed, Some(to_bytes(&id)));
}

#[tokio::test]
async fn built_snapshot_never_replaces_a_newer_one() {
    use openraft::RaftSnapshotBuilder as _;
    use openraft::storage::RaftStateMachine as _;
    use weft_proto::wire::raft as wire;

    use super::state_machine::read_snapshot;
    use super::types;

    let open = |disk: Arc<dyn Disk>| StateMachine::open(disk, Arc::new(NoopObserver), None).unwrap();
    let log_id = types::log_id(wire::LogId { term: 1, leader: crate::ownership::NodeId(1), index: 9 });
    let entry = types::LogEntry { log_id, payload: types::Payload::Blank };
    let mut leader = open(Arc::new(super::MemoryDisk));
    leader.apply(futures_util::stream::iter([Ok((entry, None))])).await.unwrap();
    let newer = leader.build_snapshot().await.unwrap();

    let folder = tempfile::tempdir().unwrap();
    let disk = Arc::new(Storage::start(folder.path()).unwrap());
    let mut follower = open(disk.clone());
    let mut builder = follower.get_snapshot_builder().await;
    let (installed, built) =
        tokio::join!(biased; follower.install_snapshot(&newer.meta, newer.snapshot), builder.build_snapshot());
    installed.and(built).unwrap();

    let (stored, _) = read_snapshot(&disk.load().unwrap().snapshot.unwrap()).unwrap();
    assert_eq!(stored.last_log_id, Some(log_id));
}
