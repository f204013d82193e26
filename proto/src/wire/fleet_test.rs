//! Golden tests for the messages and entries of protocol level 5.

use super::check_in::{CheckIn, CheckInMessage, CheckInResponse, EdgeGrant, EdgeRefusal, RefusedBox};
use super::control::{ControlRequest, ControlResponse};
use super::entry::{Entry, FleetChange, MemberInfo, NodeId, TokenHash};
use super::hello::ClusterId;
use super::tests::{assert_golden, frame};
use super::view::{CentreStatus, ViewCursor, ViewPartRequest, ViewRequest, ViewResponse};

const EDGE: NodeId = NodeId(9);

fn facts() -> MemberInfo {
    MemberInfo { name: "shop-1".into(), zone: "north".into(), level: 5, ..MemberInfo::default() }
}

fn centre() -> CentreStatus {
    CentreStatus { leader: Some(NodeId(7)), term: 3, voters: [NodeId(7), NodeId(8)].into() }
}

fn cursor() -> ViewCursor {
    ViewCursor { base: 1_700_000_000_000_000, index: 300, scope: [1; 16], settings: [2; 16] }
}

/// Checks that the messages have the released bytes, and decode to themselves.
macro_rules! assert_released {
    ($file:literal, $family:ident, $messages:expr) => {
        let mut all = Vec::new();
        for message in $messages {
            all.extend(message.encode());
            assert_eq!($family::decode(&frame(&message.encode())), Ok(Some(message)));
        }
        assert_golden($file, &all);
    };
}
pub(super) use assert_released;

#[test]
fn check_ins_match_golden_bytes() {
    let request = CheckIn { facts: facts(), held: 4, floor: 5, is_linked: true, is_copy: true, ..CheckIn::default() };
    let (cluster, cores) = (ClusterId([3; 16]), vec![(NodeId(7), "a.example:8700".into())]);
    let grant = EdgeGrant { incarnation: 5, cluster, base: 1000, index: 300, cores, centre: centre() };
    let refusals = [
        EdgeRefusal::InUse,
        EdgeRefusal::Reserved,
        EdgeRefusal::Renamed("shop-2".into()),
        EdgeRefusal::Unapproved,
        EdgeRefusal::Removed,
    ];
    let responses = [CheckInResponse::Granted(grant), CheckInResponse::UseLog, CheckInResponse::NotNow];
    let responses = responses.into_iter().chain(refusals.map(CheckInResponse::Refused));
    let messages = responses.map(CheckInMessage::Response).chain([CheckInMessage::Request(request)]);
    assert_released!("fleet-check-in.bin", CheckInMessage, messages);
}

#[test]
fn requests_match_golden_bytes() {
    let (hash, expires_micros, scope) = (TokenHash([6; 32]), 1_700_000_000_000_000, || vec!["shop-1/*".to_owned()]);
    let changes = [
        FleetChange::AddScopedToken { hash, expires_micros, scope: scope() },
        FleetChange::AddSharedToken { hash, expires_micros, uses: 40 },
        FleetChange::RevokeTokens(Some(hash)),
        FleetChange::SetScope { node: EDGE, scope: scope() },
        FleetChange::SetMetered { node: EDGE, is_metered: true },
        FleetChange::Approve { node: EDGE, facts: facts(), scope: scope() },
    ];
    let address = "192.0.2.1:8700".parse().unwrap();
    let others = [
        ControlRequest::View(ViewRequest { cursor: cursor(), wanted: 301, centre: centre(), has_view: true }),
        ControlRequest::ViewPart(ViewPartRequest { cursor: cursor(), offset: 8192 }),
        ControlRequest::Holder(()),
        ControlRequest::BoxRefused(
            RefusedBox { node: EDGE, facts: facts(), address, refusal: EdgeRefusal::InUse }.into(),
        ),
    ];
    let proposals = changes.map(|change| ControlRequest::Propose(Entry::Fleet(change.into())));
    assert_released!("fleet-requests.bin", ControlRequest, proposals.into_iter().chain(others));
}

#[test]
fn responses_match_golden_bytes() {
    let view = ViewResponse { centre: centre(), cursor: cursor(), total: 70_000, bytes: vec![1, 2, 3] };
    let responses = [ControlResponse::View(view), ControlResponse::ViewPart(vec![4, 5]), ControlResponse::Holder(4)];
    assert_released!("fleet-responses.bin", ControlResponse, responses);
}

#[test]
fn storage_messages_match_golden_bytes() {
    use super::recording::{RecordingRequest, RecordingResponse};
    use super::storage::{Claim, ListedObject, RawListing, StorageRequest, StorageResponse, UploadChunk};

    let key = || "cam/2026-11-27/a.mp4".to_owned();
    let requests = [
        StorageRequest::Claim,
        StorageRequest::List("cam/".into()),
        StorageRequest::Length(key()),
        StorageRequest::Read(key(), 8..300),
        StorageRequest::Put(UploadChunk { key: key(), length: 70_000, offset: 4, bytes: vec![1, 2] }),
    ];
    let requests = requests.map(|request| RecordingRequest::Storage(("s3://video/".into(), request)));
    assert_released!("fleet-storage-requests.bin", RecordingRequest, requests);

    let object = ListedObject { key: key(), bytes: 70_000, modified_micros: 5 };
    let responses = [
        StorageResponse::NotFound,
        StorageResponse::Busy,
        StorageResponse::Listing(RawListing { folders: vec!["cam".into()], objects: vec![object] }),
        StorageResponse::Length(70_000),
        StorageResponse::Bytes(vec![1, 2], 70_000),
        StorageResponse::Received(6),
        StorageResponse::Stored,
    ];
    let claims = [Claim::Own, Claim::Unmarked, Claim::Foreign].map(StorageResponse::Claim);
    let responses = responses.into_iter().chain(claims).map(RecordingResponse::Storage);
    assert_released!("fleet-storage-responses.bin", RecordingResponse, responses);
}
