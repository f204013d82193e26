//! Decodes a publisher's audio to stereo samples. No decoder contains `unsafe` code.
//!
//! The fuzz targets include this file, so it uses nothing else of this crate.

use std::f32::consts::FRAC_1_SQRT_2;
use std::ops::RangeInclusive;
use std::panic::catch_unwind;

use oxideav_adpcm::g726;
use rusty_aac::config::aot;
use weft_proto::bitstream::g711;
use weft_proto::bitstream::g722::{self, G722Decoder};
use weft_proto::media::{AudioLayout, Codec, G711Law, LpcmConfig, OpaqueConfig};
use weft_proto::opaque;

/// The supported sample rates, in Hz.
const RATES: RangeInclusive<u32> = 4_000..=192_000;

/// The longest unit, in seconds. Those of real encoders last 0.13 s at most.
const UNIT_SECONDS_MAX: usize = 2;

/// The largest unit that is decoded, which bounds the memory for its samples.
const UNIT_BYTES_MAX: usize = 1 << 20;

/// An Opus packet lasts at most 120 ms (RFC 6716 section 3.2.5).
const OPUS_SAMPLES_MAX: usize = 5760;

/// Opus frames are multiples of 2.5 ms.
const OPUS_SAMPLES_MIN: usize = 120;

/// The decoder has tables for AAC-LD and AAC-ELD from 48 kHz down to 22.05 kHz.
const LOW_DELAY_RATE_INDICES: RangeInclusive<u8> = 3..=7;

/// Decoded audio.
pub(super) struct StereoSamples {
    pub(super) rate: u32,
    /// The number of channels before they were mixed.
    channels: usize,
    /// Left and right in turn, from -1 to 1.
    pub(super) interleaved: Vec<f32>,
}

pub(super) enum AudioDecoder {
    Aac(Box<rusty_aac::decode::Decoder>),
    Opus(Box<opuscule::Decoder>),
    Mpeg(Box<nanomp3_core::Decoder>),
    G711(G711Law, AudioLayout),
    G722(Box<G722Decoder>),
    G726(Box<g726::State>, g726::BitOrder, u32),
    Lpcm(LpcmConfig),
}

/// Whether the codec can be converted.
pub(crate) fn is_decodable(codec: &Codec) -> bool {
    let has_decoder = match codec {
        Codec::Aac(_) | Codec::MpegAudio(_) | Codec::G711(..) | Codec::Lpcm(_) => true,
        Codec::Opus(config) => config.channels <= 2,
        Codec::Opaque(config) => matches!(config.label, "G722" | "MPEG-4 Audio LATM") || g726_format(config).is_some(),
        _ => false,
    };
    has_decoder && unsupported_configuration(codec).is_none()
}

/// The reason why a codec that has a decoder cannot be converted with this configuration.
pub(crate) fn unsupported_configuration(codec: &Codec) -> Option<String> {
    match codec {
        Codec::Aac(config) => check_aac(&config.asc).err(),
        Codec::Opaque(config) if config.label == "MPEG-4 Audio LATM" => {
            unsupported_configuration(&opaque::codec(config)?)
        }
        _ => None,
    }
}

impl AudioDecoder {
    pub(super) fn new(codec: &Codec) -> Result<Self, String> {
        Ok(match codec {
            Codec::Aac(config) => {
                let parsed = rusty_aac::config::parse(&config.asc);
                let decoder = parsed.and_then(rusty_aac::decode::Decoder::with_stream_config);
                Self::Aac(decoder.map_err(|error| error.to_string())?.into())
            }
            Codec::Opus(_) => {
                Self::Opus(opuscule::Decoder::new(opuscule::SampleRate::Hz48000, opuscule::Channels::Stereo).into())
            }
            Codec::MpegAudio(_) => Self::Mpeg(nanomp3_core::Decoder::new().into()),
            Codec::G711(law, layout) => Self::G711(*law, *layout),
            Codec::Lpcm(config) => Self::Lpcm(*config),
            Codec::Opaque(config) if config.label == "G722" => Self::G722(Box::default()),
            Codec::Opaque(config) if let Some((rate, order)) = g726_format(config) => {
                Self::G726(g726::State::new(rate).into(), order, g726_sample_rate(config))
            }
            Codec::Opaque(config) if let Some(aac) = opaque::codec(config) => Self::new(&aac)?,
            _ => return Err(format!("no decoder for {}", codec.label())),
        })
    }

    pub(super) fn decode(&mut self, frame: &[u8]) -> Result<StereoSamples, String> {
        if !(1..=UNIT_BYTES_MAX).contains(&frame.len()) {
            return Err(format!("a frame of {} bytes", frame.len()));
        }
        let linear = |sample: i16| f32::from(sample) / 32768.0;
        let (rate, channels, samples): (u32, usize, Vec<f32>) = match self {
            Self::Aac(decoder) => return decode_aac(decoder, frame),
            Self::Opus(decoder) => {
                let mut samples = vec![0.0; OPUS_SAMPLES_MAX * 2];
                let count = decoder.decode(Some(frame), &mut samples, false).map_err(|error| error.to_string())?;
                samples.truncate(count * 2);
                (48_000, 2, samples)
            }
            Self::Mpeg(decoder) => {
                let mut samples = vec![0.0; nanomp3_core::MAX_SAMPLES_PER_FRAME];
                let info = match decoder.decode(frame, &mut samples).1 {
                    // The first frames of MP3 may refer to data in earlier ones. They yield no samples.
                    Ok(info) | Err(nanomp3_core::DecodeError::ReservoirUnavailable(info)) => info,
                    Err(error) => return Err(error.to_string()),
                };
                samples.truncate(info.samples_produced * usize::from(info.channels.num()));
                (info.sample_rate, info.channels.num().into(), samples)
            }
            Self::G711(law, layout) => {
                let samples = frame.iter().map(|byte| linear(g711::expand(*law, *byte)));
                (layout.sample_rate, layout.channels.into(), samples.collect())
            }
            Self::G722(decoder) => {
                (g722::SAMPLE_RATE, 1, frame.iter().flat_map(|byte| decoder.decode(*byte)).map(linear).collect())
            }
            Self::G726(state, order, rate) => {
                let codes = g726::unpack_codes(frame, state.rate(), *order);
                (*rate, 1, codes.into_iter().map(|code| linear(state.decode_i16(code))).collect())
            }
            Self::Lpcm(config) => {
                let samples =
                    frame.chunks_exact(usize::from(config.bit_depth.div_ceil(8).max(1))).map(|bytes| match *bytes {
                        [high, low, ..] => linear(i16::from_be_bytes([high, low])),
                        // Eight bits are unsigned (RFC 3551 section 4.5.10).
                        _ => (f32::from(bytes[0]) - 128.0) / 128.0,
                    });
                (config.sample_rate, config.channels.into(), samples.collect())
            }
        };
        StereoSamples::mixed(rate, channels, wave_weights(channels), &samples)
    }

    /// Whether the frames are bare samples, whose rate is known only from the publisher's description.
    pub(super) const fn has_bare_samples(&self) -> bool {
        matches!(self, Self::G711(..) | Self::G722(_) | Self::G726(..) | Self::Lpcm(_))
    }

    /// Returns about `count` samples in place of lost frames, if the codec can conceal loss.
    ///
    /// The redundancy in the next Opus packet is not used: `opuscule` ignores it for a single lost frame.
    pub(super) fn conceal(&mut self, count: usize) -> Option<StereoSamples> {
        let Self::Opus(decoder) = self else { return None };
        let count = (count + OPUS_SAMPLES_MIN / 2) / OPUS_SAMPLES_MIN * OPUS_SAMPLES_MIN;
        let mut samples = vec![0.0; count * 2];
        decoder.decode(None, &mut samples, false).ok()?;
        StereoSamples::mixed(48_000, 2, wave_weights(2), &samples).ok()
    }
}

impl StereoSamples {
    /// Mixes any number of channels to two. Damaged frames can decode to any value, so the result is clamped.
    fn mixed(rate: u32, channels: usize, weights: &[[f32; 2]], samples: &[f32]) -> Result<Self, String> {
        if !RATES.contains(&rate) || channels == 0 || samples.len() > channels * rate as usize * UNIT_SECONDS_MAX {
            return Err(format!("{} samples in {channels} channels at {rate} Hz", samples.len()));
        }
        let scale = weights.iter().map(|[left, _]| left).sum::<f32>().recip();
        let mix = |frame: &[f32], side: usize| {
            let sum = frame.iter().zip(weights).map(|(sample, weights)| sample * weights[side]).sum::<f32>() * scale;
            if sum.is_nan() { 0.0 } else { sum.clamp(-1.0, 1.0) }
        };
        let interleaved = samples.chunks_exact(channels).flat_map(|frame| [mix(frame, 0), mix(frame, 1)]).collect();
        Ok(Self { rate, channels, interleaved })
    }

    /// The duration in ticks of 48 kHz.
    pub(super) fn duration(&self) -> f64 {
        (self.interleaved.len() / 2) as f64 * 48_000.0 / f64::from(self.rate)
    }

    /// Whether the audio is more than speech or mono, and needs the higher bitrate.
    pub(super) const fn is_rich(&self) -> bool {
        self.channels > 1 && self.rate > 16_000
    }
}

// The share of each channel in left and right (ITU-R BS.775).
const FRONT_LEFT: [f32; 2] = [1.0, 0.0];
const FRONT_RIGHT: [f32; 2] = [0.0, 1.0];
const CENTRE: [f32; 2] = [FRAC_1_SQRT_2; 2];
const LFE: [f32; 2] = [0.0; 2];
const LEFT: [f32; 2] = [FRAC_1_SQRT_2, 0.0];
const RIGHT: [f32; 2] = [0.0, FRAC_1_SQRT_2];
const BACK: [f32; 2] = [0.5; 2];
const QUADRAPHONIC: &[[f32; 2]] = &[FRONT_LEFT, FRONT_RIGHT, LEFT, RIGHT];

/// The weights for channels in WAVE order.
const fn wave_weights(channels: usize) -> &'static [[f32; 2]] {
    match channels {
        0 | 1 => &[[1.0; 2]],
        2 => &[FRONT_LEFT, FRONT_RIGHT],
        3 => &[FRONT_LEFT, FRONT_RIGHT, CENTRE],
        4 => &[FRONT_LEFT, FRONT_RIGHT, CENTRE, BACK],
        5 => &[FRONT_LEFT, FRONT_RIGHT, CENTRE, LEFT, RIGHT],
        6 | 7 => &[FRONT_LEFT, FRONT_RIGHT, CENTRE, LFE, LEFT, RIGHT],
        _ => &[FRONT_LEFT, FRONT_RIGHT, CENTRE, LFE, LEFT, RIGHT, LEFT, RIGHT],
    }
}

fn decode_aac(decoder: &mut rusty_aac::decode::Decoder, frame: &[u8]) -> Result<StereoSamples, String> {
    let audio = decoder.decode(frame, None).map_err(|error| error.to_string())?;
    let channels = usize::from(audio.channels);
    let has_centre = |program: &rusty_aac::config::Pce| program.front.iter().any(|element| !element.is_cpe);
    let is_quadraphonic = channels == 4 && decoder.stream_config().pce.as_ref().is_some_and(|pce| !has_centre(pce));
    let weights = if is_quadraphonic { QUADRAPHONIC } else { wave_weights(channels) };
    StereoSamples::mixed(audio.sample_rate, channels, weights, &audio.samples)
}

/// Repeats the checks that the decoder makes when it starts, without the cost of building its tables.
fn check_aac(asc: &[u8]) -> Result<(), String> {
    let parsed = catch_unwind(|| rusty_aac::config::parse(asc)).map_err(|_| "the decoder panicked")?;
    let config = parsed.map_err(|error| error.to_string())?;
    if config.section_data_resilience || config.scalefactor_data_resilience || config.spectral_data_resilience {
        return Err("the error resilience tools of AAC are not supported".into());
    }
    match config.object_type {
        aot::AAC_MAIN | aot::AAC_LC | aot::AAC_SSR | aot::ER_AAC_LC | aot::ER_AAC_LTP => Ok(()),
        aot::AAC_LTP if config.frame_length == 1024 => Ok(()),
        aot::ER_AAC_LD | aot::ER_AAC_ELD if LOW_DELAY_RATE_INDICES.contains(&config.sf_index) => Ok(()),
        aot::ER_AAC_LD | aot::ER_AAC_ELD => Err(format!("low-delay AAC at {} Hz is not supported", config.sample_rate)),
        other => Err(format!("AAC of object type {other} is not supported")),
    }
}

/// The sample rate of G.726. The standard has only 8 kHz, but cameras also send it at 16 kHz and declare that.
fn g726_sample_rate(config: &OpaqueConfig) -> u32 {
    let declared = config.rtpmap.as_deref().and_then(|map| map.split('/').nth(1)?.trim().parse().ok());
    declared.filter(|rate| (8_000..=48_000).contains(rate)).unwrap_or(8_000)
}

/// The bit rate and packing of G.726. The prefix `AAL2-` reverses the order within a byte (RFC 3551 section 4.5.4).
fn g726_format(config: &OpaqueConfig) -> Option<(g726::Rate, g726::BitOrder)> {
    let encoding = config.rtpmap.as_deref()?.split('/').next()?.to_ascii_uppercase();
    let (prefix, kilobits) = encoding.split_once("G726-")?;
    let rate = g726::Rate::all().iter().find(|rate| kilobits.parse() == Ok(rate.bits() * 8))?;
    Some((*rate, if prefix.is_empty() { g726::BitOrder::LsbFirst } else { g726::BitOrder::MsbFirst }))
}
