//! Encodes blocks of recorded PCM as AAC frames of one size, so that a file can be laid out before its audio is read.

use bytes::Bytes;
use weft_proto::bitstream::{aac, lpcm};
use weft_proto::media::{Codec, LpcmConfig, Track};
use weft_proto::time::ClockRate;

use super::decode::AudioDecoder;
use super::encode::AAC_FRAME;
use super::guarded;

const AAC_LC: u8 = 2;

/// The bytes of a frame for each channel: up to 16 kHz, where a frame lasts long, and above.
const SPEECH_FRAME_BYTES: usize = 640;
const MUSIC_FRAME_BYTES: usize = 288;

/// Syntactic elements, and the largest payload of a fill element (ISO/IEC 14496-3 section 4.4.2.7).
const ID_FIL: usize = 6;
const ID_END: usize = 7;
const FILL_BYTES_MAX: usize = 269;

/// Encodes PCM at its own sample rate. It keeps no state, so the same input always yields the same bytes.
#[derive(Clone, Copy, Debug)]
pub struct BlockEncoder {
    input: LpcmConfig,
    channels: usize,
}

impl BlockEncoder {
    /// Returns an encoder and the track that it produces, or `None` if AAC lacks the sample rate.
    pub fn new(input: LpcmConfig) -> Option<(Self, Track)> {
        let channels = input.channels.min(2);
        // A rate outside the standard's table takes a longer configuration.
        let asc = aac::build_asc(AAC_LC, input.sample_rate, channels).filter(|asc| asc.len() == 2)?;
        let codec = Codec::Aac(aac::config_from_asc(asc).ok()?);
        let track = Track { codec, clock_rate: ClockRate::new(input.sample_rate)? };
        Some((Self { input, channels: channels.into() }, track))
    }

    /// The size of every frame.
    pub const fn frame_bytes(&self) -> usize {
        self.channels * if self.input.sample_rate <= 16_000 { SPEECH_FRAME_BYTES } else { MUSIC_FRAME_BYTES }
    }

    /// Encodes `frames` times 1024 samples, with a delay of one frame. Each run of PCM comes with the position of its
    /// first sample, and the rest is silence.
    pub fn encode(&self, frames: usize, runs: &[(i64, Bytes)]) -> Result<Vec<u8>, String> {
        let planes = self.planes(frames * AAC_FRAME, runs)?;
        let planes: Vec<&[f32]> = planes.iter().map(Vec::as_slice).collect();
        // The encoder spends up to one and a half times the average on a frame.
        let average_bits = self.frame_bytes() * 8 * 2 / 3;
        let bitrate = average_bits * self.input.sample_rate as usize / AAC_FRAME;
        let options = syom::EncodeOptions::raw().with_bitrate_bps(bitrate as u32);
        guarded(|| {
            let mut padded = Vec::new();
            let fed = syom::Encoder::new(self.input.sample_rate, self.channels, &options).and_then(|mut encoder| {
                encoder.feed(&planes, |frame| {
                    padded.extend(pad(frame.payload, self.frame_bytes()));
                    Ok(())
                })
            });
            fed.map_err(|error| error.to_string())?;
            (padded.len() == frames).then(|| padded.concat()).ok_or_else(|| "a frame is too large".into())
        })
    }

    fn planes(&self, length: usize, runs: &[(i64, Bytes)]) -> Result<Vec<Vec<f32>>, String> {
        let mut planes = vec![vec![0.0; length]; self.channels];
        let mut decoder = AudioDecoder::new(&Codec::Lpcm(self.input))?;
        let sample_bytes = lpcm::sample_bytes(&self.input);
        for (position, pcm) in runs {
            let skipped = usize::try_from(-position).unwrap_or(0);
            let pieces = pcm.get(skipped * sample_bytes..).unwrap_or_default().chunks(AAC_FRAME * sample_bytes);
            for (start, piece) in (usize::try_from(*position).unwrap_or(0)..length).step_by(AAC_FRAME).zip(pieces) {
                let stereo = decoder.decode(piece)?.interleaved;
                for (side, plane) in planes.iter_mut().enumerate() {
                    let samples = stereo.iter().skip(side).step_by(2);
                    plane[start..].iter_mut().zip(samples).for_each(|(slot, sample)| *slot = *sample);
                }
            }
        }
        Ok(planes)
    }
}

/// Extends a frame to `size` with fill elements. Android's decoder would refuse zeros after the frame's end.
fn pad(frame: &[u8], size: usize) -> Option<Vec<u8>> {
    // Only the zeros of the byte alignment follow `ID_END`.
    let last = frame.iter().rposition(|byte| *byte != 0).filter(|last| *last < size)?;
    let mut at = ((last + 1) * 8).checked_sub(frame[last].trailing_zeros() as usize + 3)?;
    let mut padded = frame.to_vec();
    padded.resize(size, 0);
    let mut put = |at: usize, value: usize, bits: usize| {
        for (position, shift) in (at..).zip((0..bits).rev()) {
            let mask = 0x80 >> (position % 8);
            let byte = &mut padded[position / 8];
            *byte = if value >> shift & 1 == 1 { *byte | mask } else { *byte & !mask };
        }
        at + bits
    };
    while let spare @ 8.. = size * 8 - 3 - at {
        at = match (spare.saturating_sub(15) / 8).min(FILL_BYTES_MAX) {
            count @ 15.. => put(at, ID_FIL << 12 | 0xf << 8 | (count - 14), 15) + count * 8,
            count => put(at, ID_FIL << 4 | count, 7) + count * 8,
        };
    }
    put(at, ID_END, 3);
    Some(padded)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Silence, faint noise and loud noise in turn, which make the encoder save bits and then spend them.
    fn bursts(bytes: u32) -> Bytes {
        let noise = |at: u32| (at.wrapping_mul(at).wrapping_mul(2_654_435_761) >> 24) as u8;
        (0..bytes).map(|at| [0, noise(at) & (at & 1) as u8, noise(at)][(at / 21_000 % 3) as usize]).collect()
    }

    #[test]
    fn frames_have_one_size_and_decode() {
        for (sample_rate, channels, bit_depth) in [(8000, 1, 16), (16_000, 2, 8), (44_100, 1, 16), (96_000, 6, 24)] {
            let (encoder, track) = BlockEncoder::new(LpcmConfig { bit_depth, sample_rate, channels }).unwrap();
            let frames = encoder.encode(80, &[(-100, bursts(150_000))]).unwrap();
            assert_eq!(frames.len(), 80 * encoder.frame_bytes());
            let mut decoder = AudioDecoder::new(&track.codec).unwrap();
            for frame in frames.chunks(encoder.frame_bytes()) {
                assert_ne!(frame.last(), Some(&0));
                assert!(!decoder.decode(frame).unwrap().interleaved.is_empty());
            }
        }
    }

    #[test]
    fn unusual_rate_has_no_encoder() {
        assert!(BlockEncoder::new(LpcmConfig { bit_depth: 16, sample_rate: 9000, channels: 1 }).is_none());
    }
}
