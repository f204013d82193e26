//! Turns the units of one audio track into AAC or Opus: `decode`, `resample`, `encode`. Does no I/O.
//!
//! `timing` decides where audio is missing or surplus, and `splice` hides those places. `speech` makes audio for a
//! camera's speaker instead, and `block` for the playback of recordings.

mod block;
mod decode;
mod encode;
mod libopus;
mod rate;
mod resample;
mod speech;
mod splice;
#[cfg(test)]
mod tests;
mod timing;

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use weft_config::audio::{AudioTarget, OUTPUT_RATE};
use weft_proto::media::{Payload, Track, TrackId, Unit};
use weft_proto::opaque::OpaqueAssembler;
use weft_proto::time::WallClock;

pub use self::block::BlockEncoder;
use self::decode::{AudioDecoder, StereoSamples};
pub(super) use self::decode::{is_decodable, unsupported_configuration};
use self::encode::AudioEncoder;
use self::rate::RateMeter;
use self::resample::TimedResampler;
pub use self::speech::SpeechConverter;
use self::timing::TimingAction;

/// The output ticks that are added before a pause, to fade the audio out and push it through the encoder.
const FADE_AND_FLUSH: f64 = OUTPUT_RATE.hertz() as f64 / 10.0;

/// Converts one track, across changes of its format and publisher.
pub(super) struct Transcoder {
    target: AudioTarget,
    input: Option<TranscoderInput>,
    /// `None` at the start, and after a break in the timestamps.
    output: Option<(TimedResampler, AudioEncoder)>,
    /// The end of the last frame, in output ticks. Timestamps never go back before it.
    end: i64,
    /// Whether the last frame yielded no samples.
    has_lost: bool,
    warning: Option<String>,
    has_warned: bool,
}

struct TranscoderInput {
    track: Track,
    generation: u32,
    /// Joins the RTP payloads of LATM.
    assembler: Option<OpaqueAssembler>,
    /// `None` after an error, because a decoder that has failed may refuse good frames too.
    decoder: Option<AudioDecoder>,
    meter: RateMeter,
    /// The last frame's sample rate, size in bytes and duration.
    last: Option<(u32, usize, f64)>,
    /// A frame that waits for the next timestamp to show whether a gap precedes it.
    held: Option<CodedFrame>,
}

struct CodedFrame {
    track: TrackId,
    /// The timestamp in output ticks.
    at: i64,
    capture_origin: Option<WallClock>,
    data: Bytes,
}

impl Transcoder {
    pub(super) const fn new(target: AudioTarget) -> Self {
        Self { target, input: None, output: None, end: 0, has_lost: false, warning: None, has_warned: false }
    }

    /// Appends the frames that `unit` completes. A unit that fails is concealed, and later ones are unaffected.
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
        if self.input.take_if(|input| input.track != *track).is_some() {
            // An encoder that restarts in another format leaves a gap of any length.
            self.has_lost = true;
        }
        let mut input = self.input.take().unwrap_or_else(|| TranscoderInput::new(track, generation));
        let mut units = Vec::new();
        match &mut input.assembler {
            Some(assembler) => assembler.push(unit, |whole| units.push(whole)),
            None => units.push(unit.clone()),
        }
        let frames = units.iter().map(|unit| CodedFrame {
            track: unit.track,
            at: track.clock_rate.convert(unit.pts, OUTPUT_RATE),
            capture_origin: unit.capture_origin(track.clock_rate),
            data: unit.payload.frames().next().map(|frame| frame.to_bytes()).unwrap_or_default(),
        });
        let result = frames.map(|frame| self.accept(&mut input, frame, out)).fold(Ok(()), Result::and);
        self.input = Some(input);
        result
    }

    /// Returns a fault of the publisher that is worth logging. There is at most one.
    pub(super) const fn take_warning(&mut self) -> Option<String> {
        self.warning.take()
    }

    /// Converts the held frame, and converts or holds this one.
    fn accept(&mut self, input: &mut TranscoderInput, frame: CodedFrame, out: &mut Vec<Unit>) -> Result<(), String> {
        let earlier = input.held.take().map_or(Ok(()), |held| {
            let next = frame.at.saturating_sub(input.expected_duration(&held) as i64);
            self.convert(input, &held, Some(next), out)
        });
        if let Some((resampler, _)) = &self.output
            && !self.has_lost
            && resampler.timeline.needs_confirmation(resampler.lateness_of(frame.at))
        {
            input.held = Some(frame);
            return earlier;
        }
        earlier.and(self.convert(input, &frame, None, out))
    }

    /// `next` is the timestamp that the following frame implies for this one.
    fn convert(
        &mut self,
        input: &mut TranscoderInput,
        frame: &CodedFrame,
        next: Option<i64>,
        out: &mut Vec<Unit>,
    ) -> Result<(), String> {
        let placed = guarded(|| self.place(input, frame, next, out));
        let decoded = guarded(|| input.decode(frame)).map(|samples| self.correct_rate(input, frame, samples));
        self.has_lost = !decoded.as_ref().is_ok_and(|samples| !samples.interleaved.is_empty());
        let (samples, decoded) = match decoded {
            Ok(samples) => (Some(samples), Ok(())),
            Err(error) => (None, Err(error)),
        };
        placed.and(decoded).and(guarded(|| self.encode(frame, samples, out)))
    }

    /// Fills or cuts the output, so that the frame continues it.
    fn place(
        &mut self,
        input: &mut TranscoderInput,
        frame: &CodedFrame,
        next: Option<i64>,
        out: &mut Vec<Unit>,
    ) -> Result<(), String> {
        let Some((mut resampler, encoder)) = self.output.take() else { return Ok(()) };
        let lateness = resampler.lateness_of(frame.at);
        let next = next.map(|next| resampler.lateness_of(next));
        let action = match self.has_lost {
            true => resampler.timeline.decide_after_loss(lateness),
            false => resampler.timeline.decide(lateness, next),
        };
        match action {
            TimingAction::Continue => {}
            TimingAction::Fill(ticks) => match input.conceal(ticks) {
                Some(samples) => resampler.push_concealed(samples)?,
                None => resampler.fill(ticks)?,
            },
            TimingAction::Drop(ticks) => resampler.cut(ticks),
            TimingAction::Restart => resampler.fill(FADE_AND_FLUSH)?,
        }
        self.output = Some((resampler, encoder));
        if action == TimingAction::Restart {
            self.encode(frame, None, out)?;
            self.output = None;
        }
        Ok(())
    }

    /// Gives bare samples the rate that their timestamps show. Other codecs carry their rate in the bitstream.
    fn correct_rate(
        &mut self,
        input: &mut TranscoderInput,
        frame: &CodedFrame,
        mut samples: StereoSamples,
    ) -> StereoSamples {
        let declared = samples.rate;
        let measured = input.meter.measure(frame.at, samples.interleaved.len() / 2, declared);
        if input.has_bare_samples() {
            samples.rate = measured;
            if input.last.is_some_and(|(rate, ..)| rate != measured) {
                self.output = None;
                self.warn(|| format!("audio declared as {declared} Hz is converted at its measured {measured} Hz"));
            }
        } else if measured != declared {
            self.warn(|| format!("audio of {declared} Hz has the timestamps of {measured} Hz; check the publisher"));
        }
        input.last = Some((samples.rate, frame.data.len(), samples.duration()));
        samples
    }

    fn encode(
        &mut self,
        frame: &CodedFrame,
        samples: Option<StereoSamples>,
        out: &mut Vec<Unit>,
    ) -> Result<(), String> {
        let (mut resampler, mut encoder) = match self.output.take() {
            Some(output) => output,
            None => {
                let rate = samples.as_ref().map_or(OUTPUT_RATE.hertz(), |samples| samples.rate);
                let resampler = TimedResampler::new(rate, frame.at)?;
                let is_rich = samples.as_ref().is_none_or(StereoSamples::is_rich);
                let encoder = AudioEncoder::new(self.target, is_rich, frame.at - resampler.delay())?;
                (resampler, encoder)
            }
        };
        if let Some(samples) = samples.filter(|samples| !samples.interleaved.is_empty()) {
            resampler.push(samples)?;
        }
        encoder.push(&resampler.take_output(), |pts, duration, encoded| {
            if pts >= self.end {
                self.end = pts + duration;
                let origin = frame.capture_origin.map(WallClock::unix_micros);
                let captured = origin.map(|origin| origin.saturating_add(OUTPUT_RATE.to_micros(pts)));
                out.push(Unit {
                    track: frame.track,
                    pts,
                    dts: pts,
                    captured: captured.map(WallClock::from_unix_micros),
                    random_access: true,
                    discardable: false,
                    marker: false,
                    payload: Payload::single(encoded),
                });
            }
        })?;
        self.output = Some((resampler, encoder));
        Ok(())
    }

    fn warn(&mut self, text: impl FnOnce() -> String) {
        if !std::mem::replace(&mut self.has_warned, true) {
            self.warning = Some(text());
        }
    }
}

impl TranscoderInput {
    fn new(track: &Track, generation: u32) -> Self {
        let assembler = OpaqueAssembler::new(track);
        let meter = RateMeter::default();
        Self { track: track.clone(), generation, assembler, decoder: None, meter, last: None, held: None }
    }

    fn decode(&mut self, frame: &CodedFrame) -> Result<StereoSamples, String> {
        let mut decoder = self.decoder.take().map_or_else(|| AudioDecoder::new(&self.track.codec), Ok)?;
        #[cfg(test)]
        super::tests::inject_fault(&frame.data);
        let samples = decoder.decode(&frame.data)?;
        self.decoder = Some(decoder);
        Ok(samples)
    }

    fn conceal(&mut self, ticks: f64) -> Option<StereoSamples> {
        let mut decoder = self.decoder.take()?;
        let samples = guarded(|| Ok(decoder.conceal(ticks as usize))).ok()?;
        self.decoder = Some(decoder);
        samples
    }

    fn has_bare_samples(&self) -> bool {
        self.decoder.as_ref().is_some_and(AudioDecoder::has_bare_samples)
    }

    /// The duration of a frame that is not decoded yet, because concealment must come first.
    fn expected_duration(&self, frame: &CodedFrame) -> f64 {
        let Some((_, bytes, duration)) = self.last else { return 0.0 };
        if self.has_bare_samples() { duration * frame.data.len() as f64 / bytes as f64 } else { duration }
    }
}

/// Turns a codec's panic into an error. Codecs are moved out of the transcoder while they work, so none is reused.
fn guarded<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err("the codec panicked".into()))
}
