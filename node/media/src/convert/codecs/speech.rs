//! Turns a talker's audio into what a camera's speaker takes: mono G.711, L16 or AAC at the camera's sample rate.

use bytes::Bytes;
use rubato::audioadapter_buffers::direct::InterleavedSlice;
use rubato::{Async, FixedAsync, Resampler as _, SincInterpolationParameters, SincInterpolationType, WindowFunction};
use weft_proto::bitstream::g711;
use weft_proto::media::{Codec, G711Law};

use super::decode::AudioDecoder;

/// Frames of bare samples last 20 ms, and the resampler takes 10 ms at a time.
const FRAMES_PER_SECOND: usize = 50;
const CHUNKS_PER_SECOND: usize = 100;

const AAC_FRAME: usize = 1024;
const AAC_BITS_PER_SAMPLE: u32 = 2;

/// Converts the frames of one talker.
pub struct SpeechConverter {
    decoder: AudioDecoder,
    encoder: SpeechEncoder,
    rate: u32,
    frame_samples: usize,
    /// The input's sample rate, and its resampler.
    resampler: Option<(u32, Async<f32>)>,
    /// The samples that do not fill a chunk of the resampler, and a frame of the encoder.
    decoded: Vec<f32>,
    resampled: Vec<f32>,
}

enum SpeechEncoder {
    G711(G711Law),
    Linear,
    Aac(Box<syom::Encoder>),
}

impl SpeechConverter {
    /// Whether it can make this codec.
    pub fn can_encode(codec: &Codec) -> bool {
        SpeechEncoder::new(codec).is_ok()
    }

    /// The error says which codec is not supported.
    pub fn new(from: &Codec, to: &Codec) -> Result<Self, String> {
        let (decoder, (encoder, rate)) = (AudioDecoder::new(from)?, SpeechEncoder::new(to)?);
        let is_aac = matches!(encoder, SpeechEncoder::Aac(_));
        let frame_samples = if is_aac { AAC_FRAME } else { rate as usize / FRAMES_PER_SECOND };
        Ok(Self { decoder, encoder, rate, frame_samples, resampler: None, decoded: Vec::new(), resampled: Vec::new() })
    }

    /// Sets the length of the frames, for a codec that allows any.
    pub const fn set_frame_samples(&mut self, samples: usize) {
        self.frame_samples = samples;
    }

    /// Adds a frame, and appends the frames that it completes, each with its number of samples.
    pub fn push(&mut self, frame: &[u8], out: &mut Vec<(Bytes, u32)>) -> Result<(), String> {
        let samples = self.decoder.decode(frame)?;
        self.decoded.extend(samples.interleaved.as_chunks::<2>().0.iter().map(|sides| sides[0].midpoint(sides[1])));
        self.resample(samples.rate).map_err(|error| error.to_string())?;
        let length = self.frame_samples;
        for samples in self.resampled.chunks_exact(length) {
            self.encoder.encode(samples, |frame| out.push((frame, length as u32)))?;
        }
        self.resampled.drain(..self.resampled.len() / length * length);
        Ok(())
    }

    fn resample(&mut self, from: u32) -> Result<(), Box<dyn std::error::Error>> {
        if from == self.rate {
            self.resampled.append(&mut self.decoded);
            return Ok(());
        }
        let length = from as usize / CHUNKS_PER_SECOND;
        let (_, resampler) = match &mut self.resampler {
            Some(known) if known.0 == from => known,
            other => {
                // A long filter, because nothing above half the camera's rate may fold back.
                let parameters = SincInterpolationParameters {
                    sinc_len: 256,
                    f_cutoff: None,
                    oversampling_factor: 32,
                    interpolation: SincInterpolationType::Linear,
                    window: WindowFunction::Blackman,
                };
                let ratio = f64::from(self.rate) / f64::from(from);
                other.insert((from, Async::new_sinc(ratio, 1.0, &parameters, length, 1, FixedAsync::Input)?))
            }
        };
        let mut output = vec![0.0; resampler.output_frames_max()];
        for chunk in self.decoded.chunks_exact(length) {
            let input = InterleavedSlice::new(chunk, 1, length)?;
            let room = output.len();
            let (_, written) =
                resampler.process_into_buffer(&input, &mut InterleavedSlice::new_mut(&mut output, 1, room)?, None)?;
            self.resampled.extend(output[..written].iter().map(|sample| sample.clamp(-1.0, 1.0)));
        }
        self.decoded.drain(..self.decoded.len() / length * length);
        Ok(())
    }
}

impl SpeechEncoder {
    /// Also returns the sample rate.
    fn new(codec: &Codec) -> Result<(Self, u32), String> {
        let unsupported = || format!("no encoder for {}", codec.label());
        let (encoder, rate) = match codec {
            Codec::G711(law, layout) if layout.channels == 1 => (Self::G711(*law), layout.sample_rate),
            Codec::Lpcm(config) if (config.bit_depth, config.channels) == (16, 1) => (Self::Linear, config.sample_rate),
            Codec::Aac(config) if config.channels == 1 && config.sample_rate <= 48_000 => {
                let options = syom::EncodeOptions::raw().with_bitrate_bps(config.sample_rate * AAC_BITS_PER_SAMPLE);
                let encoder = syom::Encoder::new(config.sample_rate, 1, &options).map_err(|_| unsupported())?;
                (Self::Aac(encoder.into()), config.sample_rate)
            }
            _ => return Err(unsupported()),
        };
        (8_000..=48_000).contains(&rate).then_some((encoder, rate)).ok_or_else(unsupported)
    }

    fn encode(&mut self, samples: &[f32], mut emit: impl FnMut(Bytes)) -> Result<(), String> {
        let linear = samples.iter().map(|sample| (sample * 32768.0) as i16);
        match self {
            Self::G711(law) => emit(linear.map(|sample| g711::compress(*law, sample)).collect()),
            Self::Linear => emit(linear.flat_map(i16::to_be_bytes).collect()),
            Self::Aac(encoder) => {
                let fed = encoder.feed(&[samples], |encoded| {
                    emit(Bytes::copy_from_slice(encoded.payload));
                    Ok(())
                });
                fed.map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::f32::consts::TAU;

    use weft_proto::media::{AacConfig, AudioLayout, LpcmConfig};

    use super::*;

    /// Converts a second of a tone at half of full scale. Returns the pitch and the level of the result's second half.
    fn converted(pitch: f32, to: &Codec) -> (f32, f32) {
        let from = Codec::Lpcm(LpcmConfig { bit_depth: 16, sample_rate: 48_000, channels: 1 });
        let tone = (0..48_000).map(|at| ((TAU * pitch * at as f32 / 48_000.0).sin() * 16_384.0) as i16);
        let (mut converter, mut frames) = (SpeechConverter::new(&from, to).unwrap(), Vec::new());
        Vec::from_iter(tone.flat_map(i16::to_be_bytes))
            .chunks(1920)
            .for_each(|it| converter.push(it, &mut frames).unwrap());
        let mut decoder = AudioDecoder::new(to).unwrap();
        let decoded: Vec<_> = frames.iter().map(|(frame, _)| decoder.decode(frame).unwrap()).collect();
        let samples: Vec<f32> = decoded.iter().flat_map(|it| it.interleaved.iter().step_by(2).copied()).collect();
        let half = &samples[samples.len() - decoded[0].rate as usize / 2..];
        let crossings = half.windows(2).filter(|pair| (pair[0] < 0.0) != (pair[1] < 0.0)).count();
        (crossings as f32, (half.iter().map(|sample| sample * sample).sum::<f32>() * 2.0 / half.len() as f32).sqrt())
    }

    fn g711(law: G711Law, sample_rate: u32) -> Codec {
        Codec::G711(law, AudioLayout { sample_rate, channels: 1 })
    }

    #[test]
    fn tone_keeps_its_pitch_and_level() {
        let aac = Codec::Aac(AacConfig { asc: Bytes::from_static(&[0x14, 0x08]), sample_rate: 16_000, channels: 1 });
        let linear = Codec::Lpcm(LpcmConfig { bit_depth: 16, sample_rate: 48_000, channels: 1 });
        for codec in [g711(G711Law::Mu, 8_000), g711(G711Law::A, 16_000), linear, aac] {
            let (pitch, level) = converted(440.0, &codec);
            assert!((pitch - 440.0).abs() <= 2.0 && (level - 0.5).abs() < 0.02, "{codec:?}: {pitch} Hz at {level}");
        }
    }

    #[test]
    fn high_tone_does_not_fold_back() {
        assert!(converted(6_000.0, &g711(G711Law::Mu, 8_000)).1 < 0.005);
    }
}
