//! Golden tests: `golden/` holds this release's encodings, which the next release must decode and reproduce.

use std::path::PathBuf;

use bytes::Bytes;

use super::control::{
    ControlRequest, ControlResponse, Echo, Goodbye, HealthReport, Heartbeat, PathGrant, ProposeResponse, ReadIndex,
    Signal,
};
use super::entry::{
    ClaimId, Entry, EntryRefusal, EntryResponse, MemberInfo, NodeId, PathMove, PresentedToken, PublisherKind,
    TokenHash, TokenSigningKey,
};
use super::links::{ForwardedCall, LinkReport, ReportedLink};
use super::load::{LoadReport, PathFilter, RecordKey, RecordReport, ViewerPort};
use super::raft::{
    AppendRequest, AppendResponse, LogEntry, LogId, LogPayload, Membership, SnapshotPart, TransferRequest, Vote,
    VoteRequest, VoteResponse,
};
use super::rekey::Rekey;
use super::relay::{
    DroppedGroup, LiveEdge, PathProgress, RelayRefusal, Subscribe, SubscribeFrom, SubscribeOk, ToChild, ToParent,
};
use super::{WireFrame, WireFrameError, from_bytes, to_bytes};
use crate::id::{Epoch, PathName, Position};
use crate::media::marks::Numbers;

const LONGEST: usize = 1 << 20;

fn log_id(index: u64) -> LogId {
    LogId { term: 3, leader: NodeId(7), index }
}

fn vote() -> Vote {
    Vote { term: 3, node: NodeId(7), committed: true }
}

fn claim() -> ClaimId {
    ClaimId { node: NodeId(9), incarnation: 4, number: 300 }
}

fn membership() -> Membership {
    Membership { voters: vec![vec![NodeId(7)], vec![NodeId(7), NodeId(9)]], members: vec![NodeId(7), NodeId(9)] }
}

fn entries() -> Vec<Entry> {
    let path = || PathName::new("cam/front").unwrap();
    let (node, incarnation, epoch, id) = (NodeId(9), 4, Epoch(1_700_000_000_000_042), claim());
    let facts = MemberInfo {
        name: "b".into(),
        address: "b.example:8700".into(),
        public_host: "b.example".into(),
        zone: "rack-2".into(),
        version: "0.1.0".into(),
        level: 1,
        witness: false,
    };
    vec![
        Entry::RaiseBase { base: 1_700_000_000_000_000 },
        Entry::RaiseLevel { level: 1 },
        Entry::Join {
            node,
            facts: facts.clone(),
            token: Some(PresentedToken { hash: TokenHash([5; 32]), request: [7; 32], now_micros: -1 }),
        },
        Entry::Remove { node },
        Entry::NodeUp { node, incarnation, facts },
        Entry::NodeDown { node, incarnation, plan: vec![PathMove { path: path(), epoch, to: NodeId(7), claim: id }] },
        Entry::Drain { node, incarnation, drained: true },
        Entry::Claim {
            id,
            path: path(),
            kind: PublisherKind::Pulled,
            now_micros: 1_700_000_000_000_000,
            take_over: true,
        },
        Entry::Release { path: path(), epoch },
        Entry::Forget { path: path(), epoch },
        Entry::AddStandby { id, path: path(), rank: 2 },
        Entry::RemoveStandby { id, path: path() },
        Entry::Promote { path: path(), epoch, id },
        Entry::AddToken { hash: TokenHash([6; 32]), expires_micros: 1_700_000_000_000_000 },
        Entry::Configure { expected: 8, document: "paths: {}\n".into() },
    ]
}

fn requests() -> Vec<ControlRequest> {
    let logged = entries()
        .into_iter()
        .zip(11..)
        .map(|(entry, index)| LogEntry { id: log_id(index), payload: LogPayload::Entry(entry) });
    let others = [LogPayload::Blank, LogPayload::Membership(membership())];
    let others = others.into_iter().zip(40..).map(|(payload, index)| LogEntry { id: log_id(index), payload });
    let ballot = VoteRequest { vote: vote(), last: Some(log_id(10)), leadership_transfer: true };
    vec![
        ControlRequest::Append(AppendRequest {
            vote: vote(),
            previous: Some(log_id(10)),
            entries: logged.chain(others).collect(),
            committed: None,
        }),
        ControlRequest::Vote(ballot),
        ControlRequest::PreVote(ballot),
        ControlRequest::Snapshot(SnapshotPart {
            vote: vote(),
            last: Some(log_id(10)),
            membership: (Some(log_id(1)), membership()),
            offset: 65536,
            total: 70000,
            bytes: vec![1, 2, 3],
        }),
        ControlRequest::Transfer(TransferRequest { from: vote(), to: NodeId(9), last: Some(log_id(10)) }),
        ControlRequest::Propose(Entry::Remove { node: NodeId(1) }),
        ControlRequest::ReadIndex(()),
        ControlRequest::AuthorityKey(()),
        ControlRequest::Certificate(vec![0x30, 3]),
        ControlRequest::Reached(PathName::new("cam/front").unwrap()),
        ControlRequest::Query(b"who?".to_vec()),
        ControlRequest::Rekey(Rekey::Trust(vec![0x30, 4])),
        ControlRequest::Rekey(Rekey::Adopt { certificate: vec![0x30, 5], key: Some("-----BEGIN".into()) }),
        ControlRequest::Rekey(Rekey::Finish),
        ControlRequest::IsMember(NodeId(9)),
        ControlRequest::Links(vec![link_report()]),
        ControlRequest::Forward(forwarded()),
        ControlRequest::Forwarded(forwarded()),
        ControlRequest::DialBack(()),
        ControlRequest::Demand(PathName::new("cam/front").unwrap()),
        ControlRequest::Propose(Entry::AddEdgeToken { hash: TokenHash([6; 32]), expires_micros: 1 }),
        ControlRequest::Propose(Entry::SourceFound {
            path: PathName::new("cam/front").unwrap(),
            node: NodeId(9),
            failures: vec![(NodeId(7), "refused".into())],
        }),
    ]
}

fn link_report() -> LinkReport {
    let address = Some(([192, 0, 2, 1], 8700).into());
    let link =
        ReportedLink { node: NodeId(7), address, round_trip_millis: 150, is_dialable: Some(true), carries_media: true };
    LinkReport { node: NodeId(9), version: (4, 12), links: vec![link], is_lagging: false }
}

fn forwarded() -> ForwardedCall {
    ForwardedCall { node: NodeId(9), frame: vec![1, 2, 3] }
}

fn responses() -> Vec<ControlResponse> {
    let answers = [
        EntryResponse::Done,
        EntryResponse::Owned(Epoch(5)),
        EntryResponse::Revision(6),
        EntryResponse::Refused(EntryRefusal::Owned(NodeId(7))),
        EntryResponse::Refused(EntryRefusal::OtherRevision(9)),
    ];
    let proposed = answers.map(|answer| ControlResponse::Proposed(ProposeResponse::Done { index: 900, answer }));
    let others = [
        ControlResponse::Appended(AppendResponse::All),
        ControlResponse::Appended(AppendResponse::Upto(Some(log_id(5)))),
        ControlResponse::Appended(AppendResponse::Conflict),
        ControlResponse::Appended(AppendResponse::HigherVote(vote())),
        ControlResponse::Voted(VoteResponse { vote: vote(), granted: false, last: None }),
        ControlResponse::SnapshotTaken(vote()),
        ControlResponse::Transferred(true),
        ControlResponse::Proposed(ProposeResponse::NotLeader(Some(NodeId(7)))),
        ControlResponse::ReadIndex(ReadIndex::At(Some(7))),
        ControlResponse::ReadIndex(ReadIndex::NotLeader(None)),
        ControlResponse::ReadIndex(ReadIndex::Unsure),
        ControlResponse::Unable(()),
        ControlResponse::Unsupported(()),
        ControlResponse::Busy(()),
        ControlResponse::AuthorityKey("-----BEGIN".into()),
        ControlResponse::Certificate(vec![0x30, 3]),
        ControlResponse::Reached(None),
        ControlResponse::Reached(Some(reached())),
        ControlResponse::QueryResult(b"me".to_vec()),
        ControlResponse::Rekeyed(vec![0x30, 6]),
        ControlResponse::IsMember(true),
        ControlResponse::Accepted(()),
    ];
    proposed.into_iter().chain(others).collect()
}

fn reached() -> PathProgress {
    let numbers = Numbers { segment: 70, part: 350, discontinuities: 2, target_seconds: 2, settled: true };
    PathProgress { epoch: Epoch(1_700_000_000_000_042), path_micros: 70_000_000, numbers }
}

fn relay_messages() -> (Vec<ToParent>, Vec<ToChild>) {
    let epoch = Epoch(1_700_000_000_000_042);
    let position = Position { epoch, seq: 3000 };
    let path = || PathName::new("cam/front").unwrap();
    let from = [SubscribeFrom::NewestGroup, SubscribeFrom::After(position), SubscribeFrom::Everything];
    let requests = from.map(|from| Subscribe { path: path(), from, epoch, hops: vec![NodeId(7), NodeId(9)] });
    let accepted = SubscribeOk { epoch, tracks: vec![1, 2, 3], above: vec![NodeId(7)], newest: Some(position) };
    let to_child = [
        ToChild::Accepted(accepted),
        ToChild::Refused(RelayRefusal::NoStream),
        ToChild::Refused(RelayRefusal::Loop),
        ToChild::Refused(RelayRefusal::Busy(vec![NodeId(9)])),
        ToChild::Dropped(DroppedGroup { epoch, group: 2900, track: 1 }),
        ToChild::Ended(()),
        ToChild::Answered(()),
        ToChild::Live(LiveEdge { micros: 70_000_000, newest: position }),
        ToChild::Left(LiveEdge { micros: 70_000_000, newest: position }),
    ];
    let others = [
        ToParent::KeyframeWanted(()),
        ToParent::Ask(vec![1, 2, 3]),
        ToParent::Forward(forwarded()),
        ToParent::Forwarded(forwarded()),
    ];
    let to_parent = requests.map(ToParent::Subscribe).into_iter().chain(others);
    (to_parent.collect(), to_child.into())
}

#[test]
fn relay_messages_match_golden_bytes() {
    let (to_parent, to_child) = relay_messages();
    for (n, message) in to_parent.into_iter().enumerate() {
        let bytes = message.encode();
        assert_golden(&format!("to-parent-{}-{n}.bin", message.kind()), &bytes);
        assert_eq!(ToParent::decode(&frame(&bytes)), Ok(Some(message)));
    }
    for (n, message) in to_child.into_iter().enumerate() {
        let bytes = message.encode();
        assert_golden(&format!("to-child-{}-{n}.bin", message.kind()), &bytes);
        assert_eq!(ToChild::decode(&frame(&bytes)), Ok(Some(message)));
    }
}

/// Entries added after the original set have their own golden files.
#[test]
fn seal_entry_matches_golden_bytes() {
    let entry = Entry::Seal { key: TokenSigningKey([5; 32]) };
    let bytes = to_bytes(&entry);
    assert_golden("entry-seal.bin", &bytes);
    assert_eq!(from_bytes(&bytes), Some(entry));
}

#[test]
fn amendment_matches_golden() {
    let entry = Entry::Amend(std::sync::Arc::new(super::entry::Amendment {
        expected: 8,
        is_exclusive: true,
        requests: vec![("id".into(), "fingerprint".into())],
        note: "note".into(),
        items: vec![("cam".into(), Some("{}".into())), ("gone".into(), None)],
    }));
    let bytes = to_bytes(&entry);
    assert_golden("entry-amend.bin", &bytes);
    assert_eq!(from_bytes(&bytes), Some(entry));
}

fn signals() -> Vec<Signal> {
    let heartbeat = Heartbeat {
        incarnation: 4,
        number: 1000,
        wall_micros: 1_700_000_000_000_000,
        echo: Some(Echo { number: 999, wall_micros: 1_700_000_000_000_000, held_micros: 250 }),
        reports: vec![HealthReport { node: NodeId(9), incarnation: 4, down: true }],
    };
    let load = LoadReport {
        egress_bits_per_second: 2_000_000_000,
        cpu_permille: 350,
        readers: 900,
        publishers: 40,
        readers_max: Some(1000),
        capacity_permille: Some(900),
        is_draining: false,
        ports: vec![ViewerPort { name: "hls".into(), port: 8888, is_encrypted: true }],
        relayed: PathFilter::of(&[PathName::new("cam/front").unwrap()]),
    };
    let claim = ClaimId { node: NodeId(2), incarnation: 4, number: 7 };
    let path = PathName::new("cam/front").unwrap();
    vec![
        Signal::Heartbeat(heartbeat),
        Signal::Goodbye(Goodbye { incarnation: 4 }),
        Signal::Behind(900),
        Signal::Load(load),
        Signal::Stalled(()),
        Signal::CannotRecord(RecordReport::of([RecordKey::of_folder(&["./recordings/"])])),
        Signal::Outdated(()),
        Signal::Granted(PathGrant { path, epoch: Epoch(900), claim, kind: PublisherKind::Pulled }),
        Signal::Serving(claim),
    ]
}

fn golden(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/wire/golden").join(name)
}

/// Compares bytes with a golden file. `WEFT_WRITE_GOLDEN=1` rewrites it, which is only correct for new messages.
pub(super) fn assert_golden(name: &str, written: &[u8]) {
    let file = golden(name);
    if std::env::var_os("WEFT_WRITE_GOLDEN").is_some() {
        std::fs::write(&file, written).unwrap();
    }
    let kept = std::fs::read(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    assert_eq!(kept, written, "{name} differs from the released encoding");
}

pub(super) fn frame(bytes: &[u8]) -> WireFrame {
    WireFrame::read(Bytes::copy_from_slice(bytes), LONGEST).unwrap()
}

#[test]
fn control_messages_match_golden_bytes() {
    for (n, request) in requests().into_iter().enumerate() {
        let bytes = request.encode();
        assert_golden(&format!("request-{}-{n}.bin", request.kind()), &bytes);
        assert_eq!(ControlRequest::decode(&frame(&bytes)), Ok(Some(request)));
    }
    for (n, response) in responses().into_iter().enumerate() {
        let bytes = response.encode();
        assert_golden(&format!("response-{}-{n}.bin", response.kind()), &bytes);
        assert_eq!(ControlResponse::decode(&frame(&bytes)), Ok(Some(response)));
    }
    for (n, signal) in signals().into_iter().enumerate() {
        let bytes = signal.encode();
        assert_golden(&format!("signal-{}-{n}.bin", signal.kind()), &bytes);
        assert_eq!(Signal::decode(&frame(&bytes)), Ok(Some(signal)));
    }
}

#[test]
fn unknown_kinds_and_fields_are_skipped() {
    let unknown = WireFrame::write(999, &(1u8, "new".to_owned()));
    assert_eq!(ControlRequest::decode(&frame(&unknown)), Ok(None));
    let mut longer = to_bytes(&Goodbye { incarnation: 4 });
    longer.extend_from_slice(b"a field that came later");
    assert_eq!(from_bytes(&longer), Some(Goodbye { incarnation: 4 }));
}

#[test]
fn malformed_frames_are_rejected() {
    let bytes = ControlRequest::ReadIndex(()).encode();
    assert_eq!(WireFrame::read(Bytes::from_static(&[1, 0]), LONGEST), Err(WireFrameError::Length));
    let mut other = bytes.clone();
    other[0] = 9;
    assert_eq!(WireFrame::read(other.into(), LONGEST), Err(WireFrameError::Version(9)));
    let mut long = bytes.clone();
    long[3] = 0xff;
    assert_eq!(WireFrame::read(long.into(), LONGEST), Err(WireFrameError::TooLong(0xff00_0000)));
    let mut more = bytes;
    more.push(0);
    assert_eq!(WireFrame::read(more.into(), LONGEST), Err(WireFrameError::Length));
    // A vector that claims four billion entries.
    let oversized = WireFrame { kind: 16, body: Bytes::from_static(&[14, 0, 0xfc, 0xff, 0xff, 0xff, 0xff]) };
    assert!(ControlRequest::decode(&oversized).is_err());
    let bad_path = Entry::Release { path: PathName::new("a").unwrap(), epoch: Epoch(1) };
    let mut bytes = to_bytes(&bad_path);
    *bytes.iter_mut().find(|byte| **byte == b'a').unwrap() = b'/';
    assert_eq!(from_bytes::<Entry>(&bytes), None, "path names are validated when decoded");
}

#[test]
fn truncated_requests_do_not_panic() {
    for request in requests() {
        let bytes = request.encode();
        let body = &bytes[super::FRAME_HEAD_BYTES..];
        for length in 0..body.len() {
            let cut = WireFrame { kind: request.kind(), body: Bytes::copy_from_slice(&body[..length]) };
            let _ = ControlRequest::decode(&cut);
        }
    }
}

#[test]
fn traced_subscribe_is_backward_compatible() {
    let request = Subscribe {
        path: PathName::new("cam").unwrap(),
        from: SubscribeFrom::NewestGroup,
        epoch: Epoch(7),
        hops: vec![NodeId(2)],
    };
    assert_golden("subscribe-traced.bin", &request.clone().encode_traced(Some(u64::MAX)));
    for key in [None, Some(u64::MAX)] {
        let frame = frame(&request.clone().encode_traced(key));
        assert_eq!(ToParent::decode(&frame), Ok(Some(ToParent::Subscribe(request.clone()))));
        assert_eq!(Subscribe::span_key(&frame), key);
    }
}
