//! What nodes ask each other about the recordings on their disks.
//!
//! It goes over relay connections, as the questions of [`super::window`] do, so the kinds of the two must differ. Times are
//! microseconds since 1970.

use std::ops::Range;

use bincode::{Decode, Encode};

use super::messages;
use crate::id::PathName;
use crate::recording::SegmentSummary;

messages! {
    /// What one node asks another.
    RecordingRequest {
        /// Which paths have segments.
        32 => Paths(()),
        /// When the segments begin, of the paths from one name up to and including another.
        33 => Starts((PathName, PathName)),
        /// Delete the segment of a path that begins at this time.
        34 => Delete((PathName, i64)),
        /// The segments of a path that may have something of an interval.
        35 => Summaries((PathName, Range<i64>)),
        /// The content of a segment's `moov`.
        36 => Header(SegmentFile),
        /// Some of its whole fragments, from an offset on; none at its end.
        37 => Fragments((SegmentFile, u64)),
        /// Exactly these bytes of it.
        38 => Bytes((SegmentFile, Range<u64>)),
    }
}

messages! {
    /// The answer.
    RecordingResponse {
        /// Why there is none.
        48 => Failed(String),
        /// To `Paths`.
        49 => Paths(Vec<PathName>),
        /// To `Starts`.
        50 => Starts(Vec<(PathName, Vec<i64>)>),
        /// To `Delete`: whether there was one.
        51 => Deleted(bool),
        /// To `Summaries`.
        52 => Summaries(Vec<SegmentSummary>),
        /// To `Fragments`.
        53 => Fragments(Vec<StoredFragment>),
        /// To `Header` and `Bytes`.
        54 => Bytes(Vec<u8>),
    }
}

/// A segment on the node that is asked. That node opens the file only if the path's `recordPath` can have made its name.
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
    /// Where its `moof` begins in the file.
    pub offset: u64,
    /// The content of that box.
    pub moof: Vec<u8>,
    /// Where the content of its `mdat` is.
    pub data: Range<u64>,
}

#[cfg(test)]
mod tests {
    use super::super::tests::{frame, is_as_kept};
    use super::super::window::HlsRequest;
    use super::*;
    use crate::mp4::SegmentLink;

    #[test]
    fn messages_about_recordings_are_written_as_they_were_released_and_read_again() {
        let path = PathName::new("cam").unwrap();
        let file = SegmentFile { path: path.clone(), name: "r/cam/1.mp4".into() };
        let requests = [
            RecordingRequest::Paths(()),
            RecordingRequest::Starts((path.clone(), path.clone())),
            RecordingRequest::Delete((path.clone(), 1)),
            RecordingRequest::Summaries((path.clone(), 1..2)),
            RecordingRequest::Header(file.clone()),
            RecordingRequest::Fragments((file.clone(), 3)),
            RecordingRequest::Bytes((file.clone(), 3..4)),
        ];
        let link = Some(SegmentLink { stream: [7; 16], number: 1, dts_micros: 2, wall_micros: 3 });
        let summary = SegmentSummary { file: file.name, start_micros: 3, duration_micros: 4, link, tracks_checksum: 5 };
        let responses = [
            RecordingResponse::Failed("why".into()),
            RecordingResponse::Paths(vec![path.clone()]),
            RecordingResponse::Starts(vec![(path, vec![1])]),
            RecordingResponse::Deleted(true),
            RecordingResponse::Summaries(vec![summary]),
            RecordingResponse::Fragments(vec![StoredFragment { offset: 1, moof: vec![2], data: 3..4 }]),
            RecordingResponse::Bytes(vec![1, 2]),
        ];
        let mut written = Vec::new();
        for request in requests {
            let bytes = request.encode();
            assert_eq!(HlsRequest::decode(&frame(&bytes)), Ok(None), "an older node skips it");
            assert_eq!(RecordingRequest::decode(&frame(&bytes)), Ok(Some(request)));
            written.extend(bytes);
        }
        for response in responses {
            let bytes = response.encode();
            assert_eq!(RecordingResponse::decode(&frame(&bytes)), Ok(Some(response)));
            written.extend(bytes);
        }
        is_as_kept("recordings.bin", &written);
    }
}
