//! Turns the units of one audio track into AAC or Opus: `decode`, `resample`, `encode`. Does no I/O.

mod decode;
mod encode;
mod resample;
#[cfg(test)]
mod tests;

use std::panic::{AssertUnwindSafe, catch_unwind};

use weft_config::audio::{AudioTarget, OUTPUT_RATE};
use weft_proto::media::{Payload, Track, Unit};
use weft_proto::opaque::OpaqueAssembler;
use weft_proto::time::WallClock;

pub(super) use self::decode::is_decodable;
use self::decode::{AudioDecoder, StereoSamples};
use self::encode::AudioEncoder;
use self::resample::TimedResampler;

/// Converts one track, across changes of its format and publisher.
pub(super) struct Transcoder {
    target: AudioTarget,
    input: Option<TranscoderInput>,
    /// `None` at the start, and after a break in the timestamps.
    output: Option<(TimedResampler, AudioEncoder)>,
    /// The end of the last frame, in output ticks. Timestamps never go back before it.
    end: i64,
}

struct TranscoderInput {
    track: Track,
    generation: u32,
    /// Joins the RTP payloads of LATM.
    assembler: Option<OpaqueAssembler>,
    /// `None` after an error, because a decoder that has failed may refuse good frames too.
    decoder: Option<AudioDecoder>,
}

impl Transcoder {
    pub(super) const fn new(target: AudioTarget) -> Self {
        Self { target, input: None, output: None, end: 0 }
    }

    /// Appends the frames that `unit` completes. A unit that fails becomes silence, and later ones are unaffected.
    pub(super) fn push(
        &mut self,
        track: &Track,
        generation: u32,
        unit: &Unit,
        out: &mut Vec<Unit>,
    ) -> Result<(), String> {
        if self.input.take_if(|input| input.generation != generation).is_some() {
            self.output = None;
        }
        self.input.take_if(|input| input.track != *track);
        let input = self.input.get_or_insert_with(|| TranscoderInput {
            track: track.clone(),
            generation,
            assembler: OpaqueAssembler::new(track),
            decoder: None,
        });
        let mut frames = Vec::new();
        match &mut input.assembler {
            Some(assembler) => assembler.push(unit, |frame| frames.push(frame)),
            None => frames.push(unit.clone()),
        }
        frames.iter().map(|frame| self.convert(track, frame, out)).fold(Ok(()), Result::and)
    }

    fn convert(&mut self, track: &Track, unit: &Unit, out: &mut Vec<Unit>) -> Result<(), String> {
        let decoded = guarded(|| self.decode(unit));
        let encoded = guarded(|| self.encode(track, unit, decoded.as_ref().ok(), out));
        decoded.and(encoded)
    }

    fn decode(&mut self, unit: &Unit) -> Result<StereoSamples, String> {
        let input = self.input.as_mut().ok_or("no track")?;
        let mut decoder = input.decoder.take().map_or_else(|| AudioDecoder::new(&input.track.codec), Ok)?;
        let frame = unit.payload.frames().next().ok_or("empty frame")?;
        let samples = decoder.decode(&frame.to_bytes())?;
        input.decoder = Some(decoder);
        Ok(samples)
    }

    fn encode(
        &mut self,
        track: &Track,
        unit: &Unit,
        samples: Option<&StereoSamples>,
        out: &mut Vec<Unit>,
    ) -> Result<(), String> {
        let at = track.clock_rate.convert(unit.pts, OUTPUT_RATE);
        let (mut resampler, mut encoder) = match self.output.take().filter(|(resampler, _)| resampler.reaches(at)) {
            Some(output) => output,
            None => {
                let resampler = TimedResampler::new(samples.map_or(OUTPUT_RATE.hertz(), |samples| samples.rate), at)?;
                let encoder =
                    AudioEncoder::new(self.target, samples.is_none_or(StereoSamples::is_rich), resampler.next())?;
                (resampler, encoder)
            }
        };
        let origin = unit.capture_origin(track.clock_rate);
        encoder.push(resampler.push(at, samples)?, |pts, duration, frame| {
            if pts >= self.end {
                self.end = pts + duration;
                let captured = origin.map(|origin| origin.unix_micros().saturating_add(OUTPUT_RATE.to_micros(pts)));
                out.push(Unit {
                    track: unit.track,
                    pts,
                    dts: pts,
                    captured: captured.map(WallClock::from_unix_micros),
                    random_access: true,
                    discardable: false,
                    marker: false,
                    payload: Payload::single(frame),
                });
            }
        })?;
        self.output = Some((resampler, encoder));
        Ok(())
    }
}

/// Turns a codec's panic into an error. Codecs are moved out of the transcoder while they work, so none is reused.
fn guarded<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err("the codec panicked".into()))
}
