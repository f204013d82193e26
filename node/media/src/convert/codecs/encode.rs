//! Encodes an unbroken sequence of stereo samples, and gives each frame the timestamp of the audio that it decodes to.

use bytes::Bytes;
use weft_config::audio::AudioTarget;

use super::OUTPUT_RATE;
use super::libopus::LibopusEncoder;

/// Samples per frame, and the encoder's delay in samples.
pub(super) const AAC_FRAME: usize = 1024;
const AAC_DELAY: i64 = 1024;
const OPUS_FRAME: usize = 960;
const OPUS_DELAY: i64 = 312;

/// The largest Opus packet with one frame (RFC 6716 section 3.2.1).
const OPUS_BYTES_MAX: usize = 1276;

/// Bits per second for stereo, and for speech or mono.
const RICH_BITRATE: u32 = 128_000;
const PLAIN_BITRATE: u32 = 64_000;

pub(super) struct AudioEncoder {
    codec: EncoderCodec,
    /// Interleaved samples that do not fill a frame yet.
    pending: Vec<f32>,
    /// The timestamp of the next frame.
    pts: i64,
}

enum EncoderCodec {
    Aac(Box<syom::Encoder>),
    Opus(LibopusEncoder),
}

impl AudioEncoder {
    /// Creates an encoder whose first sample has the timestamp `start`.
    pub(super) fn new(target: AudioTarget, is_rich: bool, start: i64) -> Result<Self, String> {
        let (rate, bitrate) = (OUTPUT_RATE.hertz(), if is_rich { RICH_BITRATE } else { PLAIN_BITRATE });
        let (codec, delay) = match target {
            AudioTarget::Aac => {
                let options = syom::EncodeOptions::raw().with_bitrate_bps(bitrate);
                let encoder = syom::Encoder::new(rate, 2, &options).map_err(|error| error.to_string())?;
                (EncoderCodec::Aac(encoder.into()), AAC_DELAY)
            }
            AudioTarget::Opus => (EncoderCodec::Opus(LibopusEncoder::new(bitrate)?), OPUS_DELAY),
        };
        Ok(Self { codec, pending: Vec::new(), pts: start - delay })
    }

    /// Adds interleaved samples, and emits each complete frame with its timestamp and duration.
    pub(super) fn push(&mut self, samples: &[f32], mut emit: impl FnMut(i64, i64, Bytes)) -> Result<(), String> {
        // Resampling overshoots at steep edges.
        self.pending.extend(samples.iter().map(|sample| sample.clamp(-1.0, 1.0)));
        let duration = if matches!(self.codec, EncoderCodec::Aac(_)) { AAC_FRAME } else { OPUS_FRAME };
        let mut emit = |frame: &[u8]| {
            emit(self.pts, duration as i64, Bytes::copy_from_slice(frame));
            self.pts += duration as i64;
        };
        for frame in self.pending.chunks_exact(duration * 2) {
            match &mut self.codec {
                EncoderCodec::Aac(encoder) => {
                    let plane = |side: usize| frame.iter().skip(side).step_by(2).copied().collect::<Vec<f32>>();
                    let fed = encoder.feed(&[&plane(0), &plane(1)], |encoded| {
                        emit(encoded.payload);
                        Ok(())
                    });
                    fed.map_err(|error| error.to_string())?;
                }
                EncoderCodec::Opus(encoder) => {
                    let mut packet = [0; OPUS_BYTES_MAX];
                    let length = encoder.encode(frame, &mut packet)?;
                    emit(&packet[..length]);
                }
            }
        }
        self.pending.drain(..self.pending.len() - self.pending.len() % (duration * 2));
        Ok(())
    }
}
