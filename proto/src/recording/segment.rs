//! Muxes one recorded file, in either format.

use bytes::Bytes;

use super::RecordingEvent;
use crate::bitstream::latm;
use crate::media::{Codec, TimedMessage, Track, TrackId, TrackTags, Unit};
use crate::mp4::{self, SegmentLink, TrackEntry, TrackRun};
use crate::time::WallClock;
use crate::ts::{self, TsMuxer};

/// `recordFormat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordingFormat {
    /// Fragmented MP4.
    Fmp4,
    /// A transport stream.
    Mpegts,
}

impl RecordingFormat {
    /// The file extension, without the dot.
    pub const fn extension(self) -> &'static str {
        match self {
            Self::Fmp4 => "mp4",
            Self::Mpegts => "ts",
        }
    }

    /// The format of a segment, by its file name or object key.
    pub fn of_name(name: &str) -> Self {
        if name.ends_with(".ts") { Self::Mpegts } else { Self::Fmp4 }
    }

    /// Whether the format supports the codec. Writing may still need the codec's parameters.
    pub fn carries(self, codec: &Codec) -> bool {
        let is_latm = matches!(codec, Codec::Opaque(config) if latm::is_configured_in_band(config));
        is_latm || if self == Self::Fmp4 { mp4::carries(codec) } else { ts::carries(codec) }
    }
}

/// A segment being muxed. Its start and tracks may change until the header is written with the first part.
#[derive(Debug)]
pub(super) struct SegmentMuxer {
    /// Its time zero, in path time.
    pub(super) start_micros: i64,
    /// Indexed like the segmenter's inputs. `None` for tracks that the segment omits.
    pub(super) tracks: Vec<Option<(Track, TrackTags)>>,
    format: RecordingFormat,
    link: SegmentLink,
    /// The wall clock at zero of path time.
    pub(super) zero: WallClock,
    parts: u32,
    end_micros: i64,
    /// The previous segment's muxer until the first part, so that the continuity counters carry on.
    pub(super) ts_muxer: Option<TsMuxer>,
}

impl SegmentMuxer {
    /// Creates segment `number` of the recording `stream`.
    pub(super) const fn new(
        format: RecordingFormat,
        (stream, number): ([u8; 16], u64),
        tracks: Vec<Option<(Track, TrackTags)>>,
        start_micros: i64,
        zero: WallClock,
    ) -> Self {
        let link = SegmentLink { stream, number, dts_micros: 0, wall_micros: 0 };
        Self { start_micros, tracks, format, link, zero, parts: 0, end_micros: i64::MIN, ts_muxer: None }
    }

    /// Whether the header has been written.
    pub(super) const fn is_begun(&self) -> bool {
        self.parts > 0
    }

    /// The description of an input's track, if the segment has it.
    pub(super) fn track(&self, index: usize) -> Option<&Track> {
        self.tracks.get(index)?.as_ref().map(|(track, _)| track)
    }

    /// Writes these frames as one part. `next` is the following frame, if known.
    pub(super) fn write_part(
        &mut self,
        frames: &[Unit],
        next: Option<&Unit>,
        messages: &mut Vec<Unit>,
        out: &mut Vec<RecordingEvent>,
    ) {
        if let Some((bytes, duration_micros)) = self.mux_part(frames, next, messages, out) {
            out.push(RecordingEvent::Part { bytes, duration_micros });
        }
    }

    /// Returns a part, and the segment's duration with it. Before the first one, it begins the file. Without
    /// frames there is no part, and the messages stay for the next.
    pub(super) fn mux_part(
        &mut self,
        frames: &[Unit],
        next: Option<&Unit>,
        messages: &mut Vec<Unit>,
        out: &mut Vec<RecordingEvent>,
    ) -> Option<(Bytes, i64)> {
        let tracks = || (0..).map(TrackId).zip(&self.tracks).filter_map(|(id, track)| Some((id, &track.as_ref()?.0)));
        let tags = |id: TrackId| self.tracks[usize::from(id.0)].as_ref().map(|(_, tags)| *tags).unwrap_or_default();
        let timed = |(id, track): (TrackId, &Track)| {
            let own: Vec<&Unit> = frames.iter().filter(|frame| frame.track == id).collect();
            let durations = mp4::durations(track, &own, next.filter(|next| next.track == id).map(|next| next.dts));
            (own, durations)
        };
        let timed: Vec<(Vec<&Unit>, Vec<u32>)> = tracks().map(timed).collect();
        let runs: Vec<TrackRun<'_>> = (1..)
            .zip(tracks().zip(&timed))
            .map(|(number, ((_, track), (units, durations)))| TrackRun { number, track, units, durations })
            .collect();
        let end_micros = runs.iter().filter_map(end_of).max()?;
        let start = self.zero.unix_micros().saturating_add(self.start_micros);
        if !self.is_begun() {
            let header = match self.format {
                RecordingFormat::Fmp4 => {
                    let entry = |(id, track)| TrackEntry::of(track).map(|entry| entry.with_tags(tags(id)));
                    let entries: Vec<_> = tracks().filter_map(entry).collect();
                    let link = SegmentLink { dts_micros: self.start_micros, wall_micros: start, ..self.link };
                    mp4::segment_header(&entries, &link)
                }
                RecordingFormat::Mpegts => {
                    let muxer = TsMuxer::tagged(tracks(), tags).map(TsMuxer::for_file);
                    let previous = core::mem::replace(&mut self.ts_muxer, muxer);
                    if let Some((muxer, previous)) = self.ts_muxer.as_mut().zip(previous) {
                        muxer.continue_from(&previous);
                    }
                    Bytes::new()
                }
            };
            out.push(RecordingEvent::Begin { start: WallClock::from_unix_micros(start), header });
        }
        self.parts += 1;
        self.end_micros = self.end_micros.max(end_micros);
        let bytes = match &mut self.ts_muxer {
            Some(muxer) => ts_part(muxer, frames),
            None => {
                let messages = messages.drain(..).filter_map(|unit| TimedMessage::of_unit(&unit, self.zero));
                let block = mp4::message_block(messages, WallClock::from_unix_micros(start));
                mp4::fragment_with_block(self.start_micros, self.parts, &runs, &block).unwrap_or_default()
            }
        };
        Some((bytes, self.end_micros - self.start_micros))
    }

    /// Ends the segment at the start of the next one, or else after its last frame.
    pub(super) fn end(self, next_micros: Option<i64>, out: &mut Vec<RecordingEvent>) {
        if self.is_begun() {
            out.push(RecordingEvent::End {
                duration_micros: next_micros.unwrap_or(self.end_micros) - self.start_micros,
            });
        }
    }
}

fn end_of(run: &TrackRun<'_>) -> Option<i64> {
    Some(run.track.clock_rate.to_micros(run.units.last()?.dts + i64::from(*run.durations.last()?)))
}

/// Each part repeats the tables, so that a player can begin anywhere.
fn ts_part(muxer: &mut TsMuxer, frames: &[Unit]) -> Bytes {
    let mut out = Vec::new();
    muxer.tables(&mut out);
    frames.iter().for_each(|frame| muxer.unit(frame, &mut out));
    out.into()
}
