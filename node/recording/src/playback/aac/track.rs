//! Lays out the AAC frames of one PCM track from the timestamps and sizes of its packets. Does no I/O.
//!
//! Positions count samples. Frame `n` decodes to those from `n * FRAME_SAMPLES`.

use std::ops::Range;
use std::sync::Arc;

use weft_media::convert::BlockEncoder;
use weft_proto::bitstream::lpcm;
use weft_proto::mp4::{Sample, TrackEntry};
use weft_proto::recording::{ClipSample, FileRange};
use weft_proto::time::ClockRate;

use super::FRAME_SAMPLES;
use super::block::{AacBlock, PcmRun, input_of};
use crate::limits::RECORDING_READ_BYTES_MAX;
use crate::playback::body::{MediaPart, Piece};

/// A packet continues the previous one unless its timestamp is off by more than this, so jitter causes no clicks.
const JITTER_MICROS: i64 = 60_000;

/// The gaps in one fragment are filled with up to this much silence, because some players would close them.
const SILENCE_MICROS_MAX: i64 = LAG_MICROS_MAX + 6_000_000;

/// Silence ends this long before the video of a fragment without audio, because a later one may have audio for its time.
/// The recorder takes audio that is 10 s late, and may hold it for a part.
const LAG_MICROS_MAX: i64 = 12_000_000;

/// Bounds the time for which one block occupies the playback thread.
const BLOCK_FRAMES_MAX: i64 = 64;

/// Packets beyond this position are corrupt. Within it, the arithmetic cannot overflow.
const POSITION_MAX: u64 = 1 << 60;

pub(super) struct AacTrack {
    index: usize,
    encoder: BlockEncoder,
    stored_rate: ClockRate,
    rate: ClockRate,
    sample_bytes: u32,
    /// The timestamp of position zero, which is less than a frame.
    origin: i64,
    /// The input that later frames need, in order and without overlaps.
    runs: Vec<PcmRun>,
    /// The position after the last packet. `None` at the start, and after a flush.
    end: Option<i64>,
    next_frame: i64,
}

impl AacTrack {
    /// Also returns the description of the output. `None` if the track cannot be converted.
    pub(super) fn new(index: usize, stored: &TrackEntry) -> Option<(TrackEntry, Self)> {
        let pcm = stored.pcm()?;
        let (encoder, output) = BlockEncoder::new(pcm)?;
        let track = Self {
            index,
            encoder,
            stored_rate: stored.rate,
            rate: output.clock_rate,
            sample_bytes: lpcm::sample_bytes(&pcm) as u32,
            origin: 0,
            runs: Vec::new(),
            end: None,
            next_frame: 0,
        };
        Some((TrackEntry::of(&output)?.with_tags(stored.tags()), track))
    }

    pub(super) const fn align(&mut self, micros: i64) {
        self.origin = self.rate.from_micros(micros).rem_euclid(FRAME_SAMPLES);
    }

    /// Adds silence for video without audio. Browsers would play all later audio too early.
    pub(super) fn follow_video(&mut self, micros: &Range<i64>, first_packet: Option<&ClipSample>, out: &mut MediaPart) {
        let start = self.rate.from_micros(micros.start).clamp(0, POSITION_MAX.cast_signed());
        let audio_start = first_packet.map(|clip| self.stored_rate.convert(clip.sample.dts, self.rate));
        if self.end.is_none() && audio_start.is_none_or(|audio| audio > start + self.rate.from_micros(JITTER_MICROS)) {
            self.next_frame = self.next_frame.max(start / FRAME_SAMPLES);
            self.end = Some(start);
        }
        let (Some(end), None) = (self.end, audio_start) else { return };
        let due = self.rate.from_micros(micros.end.saturating_sub(LAG_MICROS_MAX));
        let end = due.clamp(end, end + self.rate.from_micros(SILENCE_MICROS_MAX));
        self.end = Some(end);
        self.emit(end.div_euclid(FRAME_SAMPLES) - 1, out);
    }

    /// Adds the packets of one fragment, and appends the frames whose input is complete.
    pub(super) fn push(&mut self, packets: &[ClipSample], out: &mut MediaPart) {
        let jitter = self.rate.from_micros(JITTER_MICROS);
        let mut silence = self.rate.from_micros(SILENCE_MICROS_MAX);
        let mut complete = 0;
        for &ClipSample { segment, sample } in packets {
            let stamped = self.stored_rate.convert(sample.dts, self.rate).saturating_sub(self.origin);
            let count = i64::from(sample.size / self.sample_bytes);
            let length = u64::from(sample.size - sample.size % self.sample_bytes);
            if !(1..=RECORDING_READ_BYTES_MAX).contains(&length) || stamped.unsigned_abs() > POSITION_MAX {
                continue;
            }
            // This depends on no earlier packet, so that neighbouring chunks agree on their border.
            complete = stamped + count - jitter;
            let start = match self.end {
                Some(end) if stamped < end - jitter => continue,
                Some(end) if stamped <= end + jitter => end,
                Some(end) if stamped <= end + silence => {
                    silence -= stamped - end;
                    stamped
                }
                _ => {
                    self.flush(out);
                    // A decoder needs the previous frame too.
                    self.next_frame = self.next_frame.max(stamped.div_euclid(FRAME_SAMPLES) - 1);
                    stamped
                }
            };
            self.end = Some(start + count);
            let run =
                PcmRun { positions: start..start + count, file: FileRange { segment, offset: sample.offset, length } };
            if !self.runs.last_mut().is_some_and(|last| last.join(&run)) {
                self.runs.push(run);
            }
        }
        self.emit(complete.div_euclid(FRAME_SAMPLES) - 1, out);
    }

    /// Appends the frames up to the end of the last packet.
    pub(super) fn flush(&mut self, out: &mut MediaPart) {
        let Some(end) = self.end.take() else { return };
        let known = out.samples.len();
        self.emit((end - 1).div_euclid(FRAME_SAMPLES) + 1, out);
        if let Some(last) = out.samples[known..].last_mut() {
            last.duration = (end + self.origin - last.dts) as u32;
        }
    }

    fn emit(&mut self, end_frame: i64, out: &mut MediaPart) {
        let size = self.encoder.frame_bytes() as u32;
        while self.next_frame < end_frame {
            let frames = self.next_frame..end_frame.min(self.next_frame + BLOCK_FRAMES_MAX);
            self.next_frame = frames.end;
            out.samples.extend(frames.clone().map(|frame| {
                let dts = self.origin + frame * FRAME_SAMPLES;
                Sample {
                    track: self.index,
                    offset: 0,
                    size,
                    dts,
                    pts: dts,
                    duration: FRAME_SAMPLES as u32,
                    is_sync: true,
                }
            }));
            let input = input_of(&frames);
            self.runs.retain(|run| run.positions.end > input.start);
            let runs = self.runs.iter().take_while(|run| run.positions.start < input.end).cloned().collect();
            let bytes = 0..frames.end.abs_diff(frames.start) * u64::from(size);
            let block = AacBlock { track: self.index, encoder: self.encoder, frames, runs };
            out.pieces.push(Piece::Converted(Arc::new(block), bytes));
        }
    }
}
