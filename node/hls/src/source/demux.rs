//! Demuxes segments: MPEG-TS, packed audio or fragmented MP4.

use weft_media::ingress::ts::TsIngressError;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::media::{StampedMessage, Track, TrackTags};
use weft_proto::mp4;
use weft_proto::ts::{PackedAudioDemuxer, TsDemuxer};

/// A demuxer for one segment format.
#[derive(Debug, Default)]
pub(super) enum SegmentDemuxer {
    /// No data has arrived yet.
    #[default]
    Unknown,
    /// A transport stream.
    Ts(Box<TsDemuxer>),
    /// Packed audio.
    Packed(Box<PackedAudioDemuxer>),
    /// Fragmented MP4.
    Mp4(Box<mp4::Mp4Demuxer>),
}

impl SegmentDemuxer {
    /// Creates a demuxer from an initialisation segment.
    pub(super) fn after(init: &[u8]) -> Result<Self, String> {
        let mut reader = Box::new(mp4::Mp4Demuxer::new());
        reader.push(init).map_err(|error| error.to_string())?;
        reader.flush();
        if reader.tracks().len() == 0 {
            let foreign = reader.take_foreign().map(|name| format!(": {name}")).unwrap_or_default();
            return Err(format!("the initialisation segment has no track that is supported{foreign}"));
        }
        Ok(Self::Mp4(reader))
    }

    /// Feeds the next bytes. `near` is a recent 90 kHz timestamp from the other renditions, used for unwrapping.
    pub(super) fn push(&mut self, bytes: &[u8], near: Option<i64>, program: Option<u16>) -> Result<(), String> {
        const SYNC: u8 = 0x47;
        if matches!(self, Self::Unknown) {
            *self = match bytes {
                [] => return Ok(()),
                [SYNC, ..] => {
                    let mut demuxer = Box::new(TsDemuxer::for_program(program));
                    near.into_iter().for_each(|ticks| demuxer.follow(ticks));
                    Self::Ts(demuxer)
                }
                _ if PackedAudioDemuxer::begins(bytes) => {
                    let mut packed = Box::new(PackedAudioDemuxer::new());
                    near.into_iter().for_each(|ticks| packed.follow(ticks));
                    Self::Packed(packed)
                }
                [_, _, _, _, b'f' | b's', b't', b'y', b'p', ..] => Self::Mp4(Box::default()),
                [b'<', ..] => return Err("a segment contains HTML or XML instead of media".into()),
                _ => return Err("segments are neither MPEG-TS nor fragmented MP4".into()),
            };
        }
        match self {
            Self::Unknown => {}
            Self::Ts(demuxer) => {
                demuxer.push(bytes);
                if let (Some(wanted), Some(found)) = (program, demuxer.other_programs()) {
                    return Err(TsIngressError::NoSuchProgram { wanted, found: found.to_vec() }.to_string());
                }
            }
            Self::Packed(packed) => packed.push(bytes),
            Self::Mp4(reader) => return reader.push(bytes).map_err(|error| error.to_string()),
        }
        Ok(())
    }

    /// Ends the current segment.
    pub(super) fn flush(&mut self) {
        match self {
            Self::Unknown => {}
            Self::Ts(demuxer) => demuxer.flush(),
            Self::Packed(packed) => packed.flush(),
            Self::Mp4(reader) => reader.flush(),
        }
    }

    /// Returns the next unit and the generation of its track list.
    pub(super) fn take(&mut self) -> Option<(u32, ElementaryUnit)> {
        match self {
            Self::Unknown => None,
            Self::Ts(demuxer) => demuxer.take().map(|found| (found.generation, found.taken)),
            Self::Packed(packed) => packed.take().map(|found| (found.generation, found.taken)),
            Self::Mp4(reader) => reader.take().map(|taken| (reader.generation(), taken)),
        }
    }

    /// Returns the timed data since the last call.
    pub(super) fn take_messages(&mut self) -> Vec<StampedMessage> {
        match self {
            Self::Unknown => Vec::new(),
            Self::Ts(demuxer) => demuxer.take_messages(),
            Self::Packed(packed) => packed.take_messages(),
            Self::Mp4(reader) => reader.take_messages(),
        }
    }

    /// The tracks; `None` for those that are not known yet.
    pub(super) fn tracks(&self) -> Vec<Option<Track>> {
        match self {
            Self::Unknown => Vec::new(),
            Self::Ts(demuxer) => demuxer.tracks().collect(),
            Self::Packed(packed) => vec![packed.track()],
            Self::Mp4(reader) => reader.tracks().collect(),
        }
    }

    /// The language and purpose of each of [`Self::tracks`], as far as the segments state them.
    pub(super) fn tags(&self) -> Vec<TrackTags> {
        match self {
            Self::Ts(demuxer) => demuxer.streams().map(|stream| stream.tags).collect(),
            _ => vec![TrackTags::default(); self.tracks().len()],
        }
    }

    /// Whether timestamps wrap at 33 bits and must be unwrapped consistently across renditions.
    pub(super) const fn wraps(&self) -> bool {
        matches!(self, Self::Ts(_) | Self::Packed(_))
    }

    /// Units lost since the last call.
    pub(super) fn take_dropped(&mut self) -> u32 {
        match self {
            Self::Unknown => 0,
            Self::Ts(demuxer) => demuxer.take_dropped(),
            Self::Packed(packed) => packed.take_dropped(),
            Self::Mp4(reader) => reader.take_dropped(),
        }
    }

    /// Returns the next unsupported stream. Each is reported once.
    pub(super) fn take_foreign(&mut self) -> Option<String> {
        match self {
            Self::Unknown | Self::Packed(_) => None,
            Self::Ts(demuxer) => demuxer.take_foreign().map(str::to_owned),
            Self::Mp4(reader) => reader.take_foreign(),
        }
    }
}
