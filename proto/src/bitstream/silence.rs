//! Frames of silence, for the codecs that need no encoder for it.

use bytes::Bytes;

use super::aac::{self, AudioSpecificConfig};
use super::opus;
use crate::media::{Codec, G711Law, Payload, Track, TrackId, Unit};

/// Frames of PCM and Opus last 20 ms.
const FRAMES_PER_SECOND: u32 = 50;

/// Tracks with a higher rate or more channels get no silence, which bounds its number of frames and their size.
const HERTZ_MAX: u32 = 96_000;
const CHANNELS_MAX: u8 = 2;

/// One frame of silence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilentFrame {
    /// The encoded frame.
    pub data: Bytes,
    /// Its duration in ticks of the track's clock; at least 1.
    pub ticks: i64,
}

impl SilentFrame {
    /// Returns silence for mono or stereo AAC, Opus, G.711 or LPCM.
    pub fn of(track: &Track) -> Option<Self> {
        let hertz = Some(track.clock_rate.hertz()).filter(|hertz| *hertz <= HERTZ_MAX)?;
        let mut ticks = hertz / FRAMES_PER_SECOND;
        let pcm = |byte: u8, sample_bytes: u8, channels: u8| {
            let length = ticks as usize * usize::from(sample_bytes) * usize::from(channels);
            (channels <= CHANNELS_MAX).then(|| Bytes::from(vec![byte; length]))
        };
        let data = match &track.codec {
            Codec::G711(G711Law::A, layout) => pcm(0xd5, 1, layout.channels)?,
            Codec::G711(G711Law::Mu, layout) => pcm(0xff, 1, layout.channels)?,
            // Samples of eight bits are unsigned (RFC 3551 section 4.5.10).
            Codec::Lpcm(config) if config.bit_depth == 8 => pcm(0x80, 1, config.channels)?,
            Codec::Lpcm(config) => pcm(0, config.bit_depth / 8, config.channels)?,
            // CELT with the silence flag (RFC 6716 section 4.3).
            Codec::Opus(config) if config.channels <= CHANNELS_MAX => Bytes::from_static(&[0xf8, 0xff, 0xfe]),
            Codec::Aac(config) => {
                let core = AudioSpecificConfig::parse(&config.asc).ok()?;
                let is_plain = core.object_type == aac::LOW_COMPLEXITY && (1..=CHANNELS_MAX).contains(&core.channels);
                if !is_plain || core.sample_rate > HERTZ_MAX {
                    return None;
                }
                ticks = (u32::from(core.frame_samples) * hertz).checked_div(core.sample_rate)?;
                Bytes::from_static(aac::silent_frame(core.channels))
            }
            _ => return None,
        };
        (ticks > 0 && !data.is_empty()).then(|| Self { data, ticks: ticks.into() })
    }

    /// Returns this frame as a unit.
    pub fn unit(&self, track: TrackId, dts: i64) -> Unit {
        let payload = Payload::single(self.data.clone());
        Unit { track, pts: dts, dts, captured: None, random_access: true, discardable: true, marker: false, payload }
    }

    /// The duration in ticks of another frame of the same track.
    pub fn duration_of(&self, codec: &Codec, payload: &Payload) -> i64 {
        match codec {
            Codec::Aac(_) => self.ticks,
            Codec::Opus(_) => {
                let samples = payload.frames().next().and_then(|frame| opus::packet_samples(&frame.to_bytes()));
                samples.map_or(self.ticks, i64::from)
            }
            _ => self.ticks * payload.len() as i64 / self.data.len() as i64,
        }
    }
}
