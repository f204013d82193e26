//! Converts the PES packets of a video stream into units, and times the frames that have no timestamp.

use bytes::Bytes;

use super::frames::{FrameSplitter, PesTimes, VideoSyntax};
use super::opaque::OpaquePacketizer;
use super::parser::ParserOutput;
use crate::bitstream::{ElementaryStream, declared_frame_rate, nal};
use crate::limits::UNIT_FRAMES_MAX;
use crate::media::{Codec, H264Config, H265Config, Payload, Track, TrackId};

/// The frame duration until it is declared or measured: 25 frames per second.
const DEFAULT_STEP: i64 = 3_600;

/// A longer frame duration is taken for a gap.
const STEP_MAX: i64 = 90_000;

/// Parses one video stream.
#[derive(Debug)]
pub(super) struct VideoParser {
    pub(super) splitter: FrameSplitter,
    frames: FrameConverter,
}

#[derive(Debug)]
struct FrameConverter {
    format: VideoFormat,
    /// The last timestamps in the stream, and the number of frames since.
    stamped: Option<(PesTimes, i64)>,
    /// The frame duration between the last two timestamps.
    step: Option<i64>,
}

#[derive(Debug)]
enum VideoFormat {
    AnnexB(Box<ElementaryStream>),
    Opaque(OpaquePacketizer),
}

impl VideoParser {
    pub(super) fn new(syntax: VideoSyntax) -> Self {
        let annex_b = |codec| VideoFormat::AnnexB(Box::new(ElementaryStream::new(codec)));
        let format = match syntax {
            VideoSyntax::H264 => annex_b(Codec::H264(H264Config::default())),
            VideoSyntax::H265 => annex_b(Codec::H265(H265Config::default())),
            VideoSyntax::Mpeg2 => VideoFormat::Opaque(OpaquePacketizer::mpeg12_video()),
            VideoSyntax::Mpeg4 => VideoFormat::Opaque(OpaquePacketizer::mpeg4_video()),
        };
        Self { splitter: FrameSplitter::new(syntax), frames: FrameConverter { format, stamped: None, step: None } }
    }

    pub(super) fn track(&self) -> Option<Track> {
        match &self.frames.format {
            VideoFormat::AnnexB(stream) => stream.track(),
            VideoFormat::Opaque(pieces) => pieces.track(),
        }
    }

    /// Processes a PES payload. Returns the number of units dropped.
    pub(super) fn take(
        &mut self,
        track: TrackId,
        body: &[u8],
        times: Option<PesTimes>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        let mut dropped = 0;
        self.splitter.push(body, times, &mut |frame, times| dropped += self.frames.take(track, &frame, times, out));
        dropped
    }

    /// Emits the open frame, which is known to be complete. Returns the number of units dropped.
    pub(super) fn end(&mut self, track: TrackId, out: &mut impl FnMut(ParserOutput)) -> u32 {
        let mut dropped = 0;
        self.splitter.end(&mut |frame, times| dropped += self.frames.take(track, &frame, times, out));
        dropped
    }

    /// The decode time of the frame after those that have started.
    pub(super) fn next_time(&self) -> Option<i64> {
        let ((pts, dts), frames) = self.frames.stamped?;
        Some(dts.unwrap_or(pts) + (frames + 1 + i64::from(self.splitter.len() > 0)) * self.frames.step())
    }
}

impl FrameConverter {
    fn take(
        &mut self,
        track: TrackId,
        frame: &Bytes,
        times: Option<PesTimes>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        let Some((pts, dts)) = times.or_else(|| self.extrapolate()) else { return 1 };
        match &mut self.format {
            VideoFormat::AnnexB(stream) => {
                let had_parameters = stream.codec().has_parameters();
                let nals = Payload::from_frames(nal::split_annex_b(frame).take(UNIT_FRAMES_MAX));
                // Frames before the first parameter sets do not count as lost.
                let Some(taken) = stream.take_pes(track, nals, (pts, dts)) else { return had_parameters.into() };
                out(ParserOutput::Unit(taken));
            }
            VideoFormat::Opaque(pieces) => _ = pieces.take(track, frame, (pts, dts.unwrap_or(pts)), out),
        }
        self.count(times);
        0
    }

    fn extrapolate(&self) -> Option<PesTimes> {
        let ((pts, dts), frames) = self.stamped?;
        let later = (frames + 1) * self.step();
        Some((pts + later, dts.map(|dts| dts + later)))
    }

    fn count(&mut self, times: Option<PesTimes>) {
        let decode_time = |(pts, dts): PesTimes| dts.unwrap_or(pts);
        if let Some((new, (old, frames))) = times.zip(self.stamped) {
            let step = (decode_time(new) - decode_time(old)) / (frames + 1);
            self.step = Some(step).filter(|step| (1..=STEP_MAX).contains(step)).or(self.step);
        }
        self.stamped = times.map(|times| (times, 0)).or(self.stamped.map(|(times, frames)| (times, frames + 1)));
    }

    fn step(&self) -> i64 {
        let declared = || {
            let VideoFormat::AnnexB(stream) = &self.format else { return None };
            let rate = declared_frame_rate(stream.codec())?;
            Some(90_000 * i64::from(rate.den) / i64::from(rate.num)).filter(|step| (1..=STEP_MAX).contains(step))
        };
        self.step.or_else(declared).unwrap_or(DEFAULT_STEP)
    }
}
