//! Rebuilds a single-node cluster from local data, after a restore or the permanent loss of a quorum.
//!
//! The data folder must not be in use. The state is saved as a snapshot with this node as the only voter. The log
//! restarts after it in a higher term, and epochs continue above `base`.

use std::io;

use weft_proto::wire::raft as wire;
use weft_proto::wire::{from_bytes, state_from_bytes, to_bytes};

use super::disk::{Disk, DiskImage, Write};
use super::state_machine::{SNAPSHOT_VERSION, SnapshotData, read_snapshot};
use crate::ownership::{MemberInfo, NodeId, State};

/// The prefix that identifies a backup file.
const MAGIC: &[u8] = b"weft backup 1\n";

/// Serializes the state as a backup, without tokens, keys or certificates.
pub fn backup(state: &State) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.append(&mut to_bytes(&state.without_secrets()));
    bytes
}

/// Reads a backup.
pub fn read_backup(bytes: &[u8]) -> io::Result<State> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the file is not a cluster backup, or it is damaged");
    bytes.strip_prefix(MAGIC).and_then(state_from_bytes).ok_or_else(damaged)
}

/// Replays the whole log, including uncommitted entries. Returns the state, the last term and the last index.
pub fn replay_log(image: &DiskImage) -> io::Result<(State, u64, u64)> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the Raft log on disk is damaged");
    let (mut state, mut term, mut last) = (State::default(), 0, 0);
    if let Some(snapshot) = &image.snapshot {
        let (meta, kept) = read_snapshot(snapshot)?;
        state = kept;
        if let Some(id) = meta.last_log_id {
            (term, last) = (id.leader_id.term, id.index);
        }
    }
    for (index, bytes) in image.log.range(last + 1..) {
        let entry: wire::LogEntry = from_bytes(bytes).ok_or_else(damaged)?;
        if let wire::LogPayload::Entry(entry) = &entry.payload {
            state.apply(*index, entry);
        }
        (term, last) = (term.max(entry.id.term), *index);
    }
    if let Some(vote) = &image.vote {
        let vote: wire::Vote = from_bytes(vote).ok_or_else(damaged)?;
        term = term.max(vote.term);
    }
    Ok((state, term, last))
}

/// Makes this node the only member of a cluster with this state.
pub fn begin_alone(
    disk: &dyn Disk,
    state: &State,
    (node, facts): (NodeId, &MemberInfo),
    (term, last): (u64, u64),
    base: u64,
) -> io::Result<()> {
    let state = state.alone(node, facts, base);
    let id = wire::LogId { term: term + 1, leader: node, index: last + 1 };
    let membership = wire::Membership { voters: vec![vec![node]], members: vec![node] };
    let kept = SnapshotData { last: Some(id), membership: (Some(id), membership), state: to_bytes(&state) };
    let mut snapshot = vec![SNAPSHOT_VERSION];
    snapshot.append(&mut to_bytes(&kept));
    let vote = wire::Vote { term: term + 1, node, committed: false };
    write(disk, Write::TruncateAfter(None))?;
    write(disk, Write::Snapshot(snapshot))?;
    write(disk, Write::Purge(id.index, to_bytes(&id)))?;
    write(disk, Write::Committed(to_bytes(&id)))?;
    write(disk, Write::Vote(to_bytes(&vote)))
}

fn write(disk: &dyn Disk, write: Write) -> io::Result<()> {
    let (done, result) = std::sync::mpsc::sync_channel(1);
    disk.write(write, Box::new(move |outcome| drop(done.send(outcome))));
    result.recv().map_err(|_| io::Error::other("storage is unavailable"))?
}
