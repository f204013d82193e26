//! Requests between nodes about the recordings on their disks.
//!
//! They share relay connections with the requests of [`super::window`], so the two must use different kind numbers.
//! The kinds 33, 35, 50 and 52 are retired, and must not be reused. Times are in microseconds since 1970.

use std::ops::Range;

use bincode::{Decode, Encode};

use super::messages;
use super::storage::{StorageRequest, StorageResponse};
use crate::id::{Epoch, PathName};
use crate::recording::{PublisherId, SegmentSummary};

/// The size of a [`RecordingRequest::Block`].
pub const BLOCK_BYTES: u64 = 256 << 10;

messages! {
    /// A request about the receiver's recordings.
    RecordingRequest {
        /// Lists the paths that have segments.
        32 => Paths(()),
        /// Deletes the segment of a path that starts at this time.
        34 => Delete((PathName, i64)),
        /// Reads the content of a segment's `moov` box.
        36 => Header(SegmentFile),
        /// Lists some complete fragments from this offset on; empty at the end of the file.
        37 => Fragments((SegmentFile, u64)),
        /// Reads exactly this byte range of a segment.
        38 => Bytes((SegmentFile, Range<u64>)),
        /// Lists one page of segment start times, from the cursor up to and including this path.
        64 => PagedStarts((StartsCursor, PathName)),
        /// Lists one page of the segments of a path that may overlap an interval. The first request has no cursor.
        65 => PagedSummaries((PathName, Range<i64>, Option<i64>)),
        /// Lists about this many of the segments that start in an interval.
        66 => Segments((PathName, Range<i64>, u32)),
        /// Reads [`BLOCK_BYTES`] from this offset, or fewer at the end of the file.
        67 => Block((SegmentFile, u64)),
        /// Starts, extends or ends a path's event.
        68 => Event((PathName, EventCommand)),
        /// Protects the segments that overlap an interval, or ends their protection; one page from the cursor on.
        69 => Protect((PathName, Range<i64>, Option<i64>, bool)),
        /// Checks a stretch of the segment that starts at this time, from this offset on.
        70 => Verify((PathName, i64, u64)),
        /// Starts or continues recording copies of the sender's publishers, for a few seconds.
        71 => Copies(Vec<CopyLease>),
        /// Repairs the segment that starts at this time.
        72 => Repair((PathName, i64, RepairTarget)),
        /// Asks whether the receiver has uploaded files to the second storage of this name.
        73 => HasUploaded(String),
        /// Asks for the state of the receiver's recordings.
        74 => Status(()),
        /// Lets the held footage of one path or of all be deleted.
        75 => Release(Option<PathName>),
        /// Has a core node use the second storage of this name for an edge.
        76 => Storage((String, StorageRequest)),
    }
}

messages! {
    /// The response to a [`RecordingRequest`].
    RecordingResponse {
        /// The request failed for this reason.
        48 => Failed(String),
        /// Response to `Paths`.
        49 => Paths(Vec<PathName>),
        /// Response to `Delete`: whether the segment existed.
        51 => Deleted(bool),
        /// Response to `Fragments`.
        53 => Fragments(Vec<StoredFragment>),
        /// Response to `Header` and `Bytes`.
        54 => Bytes(Vec<u8>),
        /// Response to `PagedStarts`, with the next cursor unless the list is complete. Any page may be empty.
        80 => PagedStarts((Vec<(PathName, Vec<ListedStart>)>, Option<StartsCursor>)),
        /// Response to `PagedSummaries`, with the next cursor.
        81 => PagedSummaries((Vec<SegmentSummary>, Option<i64>)),
        /// Response to `Segments`, with the start from which the list continues.
        82 => Segments((Vec<ListedSegment>, Option<i64>)),
        /// Response to `Block`, with the length of the file.
        83 => Block((Vec<u8>, u64)),
        /// Response to `Event`; `None` if there is none to end.
        84 => Event(Option<EventStatus>),
        /// Response to `Protect`: the starts of the segments, and the next cursor.
        85 => Protect((Vec<i64>, Option<i64>)),
        /// Response to `Delete` if the segment is protected.
        86 => Undeletable(()),
        /// Response to `Verify`.
        87 => Verify(VerifyProgress),
        /// Response to `Copies`: the paths that the node cannot record now.
        88 => Copies(Vec<PathName>),
        /// Response to `Repair`, `HasUploaded` and `Release`: whether the node has done so.
        89 => Confirmed(bool),
        /// Response to `Status`, as JSON, so that releases can add fields.
        90 => Status(String),
        /// Response to `Storage`.
        91 => Storage(StorageResponse),
    }
}

impl RecordingRequest {
    /// Whether the request changes or deletes recordings beyond what the configuration asks for.
    pub const fn is_change(&self) -> bool {
        matches!(self, Self::Delete(_) | Self::Event(_) | Self::Protect(_) | Self::Repair(_) | Self::Release(_))
    }

    /// The path of a request that concerns exactly one.
    pub const fn path(&self) -> Option<&PathName> {
        match self {
            Self::Delete((path, _))
            | Self::PagedSummaries((path, ..))
            | Self::Segments((path, ..))
            | Self::Event((path, _))
            | Self::Protect((path, ..))
            | Self::Verify((path, ..))
            | Self::Repair((path, ..))
            | Self::Release(Some(path)) => Some(path),
            Self::Header(file) | Self::Fragments((file, _)) | Self::Bytes((file, _)) | Self::Block((file, _)) => {
                Some(&file.path)
            }
            _ => None,
        }
    }
}

/// A position in the list of all paths' segments.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StartsCursor {
    /// The first path.
    pub path: PathName,
    /// The earliest start in that path.
    pub from_micros: i64,
}

impl StartsCursor {
    /// The position before a path's first segment.
    pub const fn at(path: PathName) -> Self {
        Self { path, from_micros: i64::MIN }
    }
}

/// The start of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListedStart {
    /// The time in the file's name.
    pub micros: i64,
    /// Whether the segment is a copy.
    pub is_copy: bool,
}

/// A publisher of which the receiver is to record a copy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CopyLease {
    /// Its path.
    pub path: PathName,
    /// The epoch of its units.
    pub epoch: Epoch,
    /// Its generation on the owner.
    pub publication: u32,
    /// The id that its recorders share.
    pub publisher: PublisherId,
}

/// A segment as the API lists it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListedSegment {
    /// As in [`ListedStart::micros`].
    pub start_micros: i64,
    /// `None` if the file cannot be played.
    pub duration_micros: Option<i64>,
    /// The length of the file.
    pub bytes: u64,
    /// Whether it is protected from deletion.
    pub is_protected: bool,
    /// Whether it is a copy.
    pub is_copy: bool,
}

/// The result of checking a stretch of a segment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum VerifyProgress {
    /// The node does not have the segment.
    NotFound,
    /// The file is in order up to this offset.
    ContinueAt(u64),
    /// The check is complete.
    Done(SegmentHealth),
}

/// The state of a segment's file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SegmentHealth {
    /// It is complete.
    Intact,
    /// It is being written, or its writer was interrupted. Its whole parts are in order.
    Unfinished,
    /// It has this fault.
    Damaged(String),
}

/// The damaged file that a node replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RepairTarget {
    /// Its own file, by that of another holder.
    Disk,
    /// The object in the second storage, by its own file.
    Storage,
}

/// A change of a path's event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EventCommand {
    /// Starts an event, or extends the running one.
    Start(EventStart),
    /// Ends the running event.
    Stop,
}

/// An event relative to the arrival of its request, so that the nodes' clocks need not agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventStart {
    /// `None` is `recordPreRoll`.
    pub before_micros: Option<u64>,
    /// The time until the end.
    pub after_micros: u64,
    /// Whether the clip is protected from deletion.
    pub is_protected: bool,
}

/// An event as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventStatus {
    /// The interval, by that node's clock.
    pub dates: Range<i64>,
    /// Whether the clip is protected from deletion.
    pub is_protected: bool,
    /// Whether that node has the path's publisher.
    pub is_recording: bool,
}

/// A segment file on the receiving node, which only opens it if the name matches the path's `recordPath`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SegmentFile {
    /// The path that was recorded.
    pub path: PathName,
    /// As in [`SegmentSummary::file`].
    pub name: String,
}

/// A fragment without its media.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredFragment {
    /// The file offset of the `moof` box.
    pub offset: u64,
    /// The content of the `moof` box.
    pub moof: Vec<u8>,
    /// The byte range of the `mdat` box's content.
    pub data: Range<u64>,
}

#[cfg(test)]
mod tests {
    use super::super::WireFrame;
    use super::super::tests::{assert_golden, frame};
    use super::super::window::HlsRequest;
    use super::*;
    use crate::mp4::SegmentLink;

    #[test]
    fn recording_messages_match_golden_bytes() {
        let path = PathName::new("cam").unwrap();
        let file = SegmentFile { path: path.clone(), name: "r/cam/1.mp4".into() };
        let link = Some(SegmentLink { stream: [7; 16], number: 1, dts_micros: 2, wall_micros: 3 });
        let summary =
            SegmentSummary { file: file.name.clone(), start_micros: 3, duration_micros: 4, link, tracks_checksum: 5 };
        let fragment = StoredFragment { offset: 1, moof: vec![2], data: 3..4 };
        let request = |request| round_trip([request], []);
        let response = |response| round_trip([], [response]);
        let frames = [
            request(RecordingRequest::Paths(())),
            retired(WireFrame::write(33, &(path.clone(), path.clone()))),
            request(RecordingRequest::Delete((path.clone(), 1))),
            retired(WireFrame::write(35, &(path.clone(), 1_i64..2))),
            request(RecordingRequest::Header(file.clone())),
            request(RecordingRequest::Fragments((file.clone(), 3))),
            request(RecordingRequest::Bytes((file, 3..4))),
            response(RecordingResponse::Failed("why".into())),
            response(RecordingResponse::Paths(vec![path.clone()])),
            retired(WireFrame::write(50, &vec![(path, vec![1_i64])])),
            response(RecordingResponse::Deleted(true)),
            retired(WireFrame::write(52, &vec![summary])),
            response(RecordingResponse::Fragments(vec![fragment])),
            response(RecordingResponse::Bytes(vec![1, 2])),
        ];
        assert_golden("recordings.bin", &frames.concat());
    }

    #[test]
    fn paged_messages_match_golden_bytes() {
        let path = PathName::new("cam").unwrap();
        let cursor = StartsCursor { path: path.clone(), from_micros: 1 };
        let requests = [
            RecordingRequest::PagedStarts((cursor.clone(), path.clone())),
            RecordingRequest::PagedSummaries((path.clone(), 1..2, Some(3))),
            RecordingRequest::Segments((path.clone(), 1..2, 3)),
            RecordingRequest::Block((SegmentFile { path: path.clone(), name: "r/cam/1.mp4".into() }, 3)),
        ];
        let segment =
            ListedSegment { start_micros: 1, duration_micros: Some(2), bytes: 3, is_protected: true, is_copy: false };
        let responses = [
            RecordingResponse::PagedStarts((
                vec![(path, vec![ListedStart { micros: 1, is_copy: true }])],
                Some(cursor),
            )),
            RecordingResponse::PagedSummaries((Vec::new(), Some(4))),
            RecordingResponse::Segments((vec![segment], Some(4))),
            RecordingResponse::Block((vec![1, 2], 3)),
        ];
        assert_golden("recording-pages.bin", &round_trip(requests, responses));
    }

    #[test]
    fn event_messages_match_golden_bytes() {
        let path = PathName::new("cam").unwrap();
        let start = EventStart { before_micros: Some(1), after_micros: 2, is_protected: true };
        let requests = [
            RecordingRequest::Event((path.clone(), EventCommand::Start(start))),
            RecordingRequest::Event((path.clone(), EventCommand::Stop)),
            RecordingRequest::Protect((path, 1..2, Some(3), true)),
        ];
        assert!(requests.iter().all(RecordingRequest::is_change));
        let responses = [
            RecordingResponse::Event(Some(EventStatus { dates: 1..2, is_protected: true, is_recording: false })),
            RecordingResponse::Protect((vec![1], Some(2))),
            RecordingResponse::Undeletable(()),
        ];
        assert_golden("recording-events.bin", &round_trip(requests, responses));
    }

    #[test]
    fn verify_messages_match_golden_bytes() {
        let request = RecordingRequest::Verify((PathName::new("cam").unwrap(), 1, 2));
        let health = [SegmentHealth::Intact, SegmentHealth::Unfinished, SegmentHealth::Damaged("why".into())];
        let [intact, unfinished, damaged] = health.map(VerifyProgress::Done);
        let progress = [VerifyProgress::NotFound, VerifyProgress::ContinueAt(3), intact, unfinished, damaged];
        assert_golden("recording-verify.bin", &round_trip([request], progress.map(RecordingResponse::Verify)));
    }

    #[test]
    fn copy_messages_match_golden_bytes() {
        let path = PathName::new("cam").unwrap();
        let lease = CopyLease { path: path.clone(), epoch: Epoch(1), publication: 2, publisher: [3; 8] };
        let (request, response) = (RecordingRequest::Copies(vec![lease]), RecordingResponse::Copies(vec![path]));
        assert_golden("recording-copies.bin", &round_trip([request], [response]));
    }

    #[test]
    fn upkeep_messages_match_golden_bytes() {
        let path = PathName::new("cam").unwrap();
        let requests = [
            RecordingRequest::Repair((path.clone(), 1, RepairTarget::Disk)),
            RecordingRequest::Repair((path.clone(), 1, RepairTarget::Storage)),
            RecordingRequest::Release(Some(path)),
            RecordingRequest::HasUploaded("s3://video/".into()),
            RecordingRequest::Status(()),
        ];
        assert_eq!(requests.each_ref().map(RecordingRequest::is_change), [true, true, true, false, false]);
        let responses = [RecordingResponse::Confirmed(true), RecordingResponse::Status("{}".into())];
        assert_golden("recording-upkeep.bin", &round_trip(requests, responses));
    }

    /// Checks that no message has taken the kind of a retired one.
    fn retired(bytes: Vec<u8>) -> Vec<u8> {
        assert_eq!(RecordingRequest::decode(&frame(&bytes)), Ok(None));
        assert_eq!(RecordingResponse::decode(&frame(&bytes)), Ok(None));
        bytes
    }

    fn round_trip<const N: usize, const M: usize>(
        requests: [RecordingRequest; N],
        responses: [RecordingResponse; M],
    ) -> Vec<u8> {
        let mut written = Vec::new();
        for request in requests {
            let bytes = request.encode();
            assert_eq!(HlsRequest::decode(&frame(&bytes)), Ok(None), "the kinds of HLS requests are distinct");
            assert_eq!(RecordingRequest::decode(&frame(&bytes)), Ok(Some(request)));
            written.extend(bytes);
        }
        for response in responses {
            let bytes = response.encode();
            assert_eq!(RecordingResponse::decode(&frame(&bytes)), Ok(Some(response)));
            written.extend(bytes);
        }
        written
    }
}
