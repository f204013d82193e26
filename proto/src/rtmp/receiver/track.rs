//! Converts the packets of one inbound track into units.

use bytes::{Bytes, BytesMut};

use super::nals::{NalFraming, begins_with_start_code};
use crate::bitstream::{
    Inspector, aac, ac3, av1, flac, h264, h265, mpeg_audio, nal,
    opus::OpusHead,
    samples::{SampleClock, rates, samples_of},
};
use crate::limits::{PARAMETER_SET_BYTES_MAX, PARAMETER_SETS_MAX};
use crate::media::{
    AudioLayout, Av1Config, Codec, H264Config, H265Config, Kind, LpcmConfig, OpusConfig, Payload, PayloadBuilder,
    Track, TrackId, Vp8Config, Vp9Config,
};
use crate::rtmp::MessageBody;
use crate::rtmp::tag::TagCodec;
use crate::time::ClockRate;

/// One track of a publisher.
#[derive(Debug)]
pub(super) struct InboundTrack {
    pub(super) kind: Kind,
    /// The Enhanced RTMP track id, starting at 0.
    pub(super) number: u8,
    pub(super) tag_codec: TagCodec,
    /// The id under which the track is published.
    pub(super) id: Option<TrackId>,
    inspector: Option<Inspector>,
    clock_rate: ClockRate,
    samples: Option<SampleClock>,
    framing: NalFraming,
    /// Parameter sets to prepend to the next frame after a configuration change.
    pending_sets: Vec<Bytes>,
    channels: Option<u8>,
    /// Video metadata such as HDR information, in AMF0.
    pub(super) metadata: Option<Bytes>,
    /// The codec changed in a way that requires a new track.
    pub(super) replaced: bool,
}

/// A parsed frame that has no timestamps yet.
#[derive(Debug)]
pub(super) struct ParsedFrame {
    pub(super) payload: Payload,
    pub(super) random_access: bool,
    pub(super) discardable: bool,
    pub(super) codec: Option<Codec>,
}

impl InboundTrack {
    pub(super) const fn new(kind: Kind, number: u8, tag_codec: TagCodec) -> Self {
        Self {
            kind,
            number,
            tag_codec,
            id: None,
            inspector: None,
            clock_rate: ClockRate::VIDEO,
            samples: None,
            framing: NalFraming::new(),
            pending_sets: Vec::new(),
            channels: None,
            metadata: None,
            replaced: false,
        }
    }

    /// Returns the track once its codec parameters are known.
    pub(super) fn track(&self) -> Option<Track> {
        let codec = self.inspector.as_ref()?.codec();
        codec.has_parameters().then(|| Track { codec: codec.clone(), clock_rate: self.clock_rate })
    }

    /// Applies a configuration record. Returns `false` and changes nothing if the record is invalid.
    pub(super) fn configure(&mut self, record: &MessageBody) -> bool {
        if record.len() > CONFIG_BYTES_MAX {
            return false;
        }
        let has_start_codes = begins_with_start_code(record);
        let record = record.copied();
        if has_start_codes && matches!(self.tag_codec, TagCodec::Avc | TagCodec::Hevc) {
            // Cameras that use Annex B send raw parameter sets instead of a record.
            self.pending_sets = nal::split_annex_b(&record).take(PARAMETER_SETS_MAX).collect();
            return true;
        }
        let configured = match self.tag_codec {
            TagCodec::Avc => h264::parse_avcc(&record).ok().map(|record| {
                self.framing.length_size = record.length_size;
                Codec::H264(record.config)
            }),
            TagCodec::Hevc => h265::parse_hvcc(&record).ok().map(|record| {
                self.framing.length_size = record.length_size;
                Codec::H265(record.config)
            }),
            TagCodec::Av1 => av1::parse_av1c(&record).ok().map(Codec::Av1),
            TagCodec::Aac => aac::config_from_asc(record).ok().map(Codec::Aac),
            TagCodec::Flac => flac::parse_header(&record).ok().map(Codec::Flac),
            TagCodec::Opus => {
                // If the header is empty, the packets indicate mono or stereo.
                let channels = OpusHead::parse_ogg(&record).ok().map(|head| head.channels).or(self.channels);
                channels.map(|channels| Codec::Opus(OpusConfig { channels }))
            }
            // For other codecs, the frames carry all the information in the record.
            _ => return true,
        };
        // Only Opus may have an empty header.
        let Some(codec) = configured else { return self.tag_codec == TagCodec::Opus };
        self.apply_codec(codec);
        true
    }

    /// Sets the channel count from a multichannel configuration packet.
    pub(super) const fn set_channels(&mut self, channels: u8) {
        self.channels = Some(channels);
    }

    /// Applies the codec from a configuration record.
    fn apply_codec(&mut self, codec: Codec) {
        let Some(inspector) = &self.inspector else { return self.begin(codec) };
        match (&codec, inspector.codec()) {
            // Pass new parameter sets in-band, so that the inspector detects the change.
            (Codec::H264(new), Codec::H264(old)) if new != old => {
                self.pending_sets = new.sps.iter().chain(&new.pps).cloned().collect();
            }
            (Codec::H265(new), Codec::H265(old)) if new != old => {
                self.pending_sets = new.vps.iter().chain(&new.sps).chain(&new.pps).cloned().collect();
            }
            (Codec::Av1(new), Codec::Av1(old)) if new != old && !new.sequence_header.is_empty() => {
                self.pending_sets = vec![new.sequence_header.clone()];
            }
            (new, old) if new == old => {}
            (Codec::H264(_) | Codec::H265(_) | Codec::Av1(_), _) => {}
            _ => {
                self.replaced = self.id.is_some();
                self.begin(codec);
            }
        }
    }

    fn begin(&mut self, codec: Codec) {
        let (clock_rate, sample_rate) = rates(&codec);
        self.clock_rate = clock_rate;
        self.samples = sample_rate.map(SampleClock::new);
        self.inspector = Some(Inspector::new(codec));
    }

    /// Parses a frame. Returns `None` if it is unusable or empty after inspection.
    pub(super) fn frame(&mut self, data: MessageBody) -> Option<ParsedFrame> {
        if data.is_empty() {
            return None;
        }
        if self.inspector.is_none() {
            let codec = self.guess(&data)?;
            self.begin(codec);
        }
        let payload = self.payload(data)?;
        let inspector = self.inspector.as_mut()?;
        let inspected = inspector.inspect(payload)?;
        let codec = inspected.codec_changed.then(|| inspector.codec().clone());
        Some(ParsedFrame {
            payload: inspected.payload,
            random_access: inspected.random_access,
            discardable: inspected.discardable,
            codec,
        })
    }

    /// See [`Inspector::awaits_picture`].
    pub(super) fn awaits_picture(&self) -> bool {
        self.inspector.as_ref().is_some_and(Inspector::awaits_picture)
    }

    /// Infers the codec from the first frame if no configuration record preceded it.
    fn guess(&self, data: &MessageBody) -> Option<Codec> {
        let head = data.peek::<1>()?;
        Some(match self.tag_codec {
            TagCodec::Avc => Codec::H264(H264Config::default()),
            TagCodec::Hevc => Codec::H265(H265Config::default()),
            TagCodec::Av1 => Codec::Av1(Av1Config::default()),
            TagCodec::Vp8 => Codec::Vp8(Vp8Config::default()),
            TagCodec::Vp9 => Codec::Vp9(Vp9Config::default()),
            TagCodec::Mp3 => {
                let head = data.peek::<{ mpeg_audio::HEADER }>()?;
                Codec::MpegAudio(mpeg_audio::MpegAudioFrameHeader::parse(&head).ok()?.config)
            }
            TagCodec::Ac3 => Codec::Ac3(ac3::Ac3FrameHeader::parse(&data.peek::<{ ac3::HEAD }>()?).ok()?.config),
            // The stereo bit of the TOC byte (RFC 6716 section 3.1).
            TagCodec::Opus => {
                let channels = self.channels.unwrap_or(1 + (head[0] >> 2 & 1));
                Codec::Opus(OpusConfig { channels })
            }
            TagCodec::G711(law, plain) => {
                Codec::G711(law, AudioLayout { sample_rate: plain.sample_rate, channels: plain.channels })
            }
            TagCodec::Lpcm(plain) => Codec::Lpcm(LpcmConfig {
                bit_depth: plain.bit_depth,
                sample_rate: plain.sample_rate,
                channels: plain.channels,
            }),
            TagCodec::Aac | TagCodec::Flac | TagCodec::Foreign(_) | TagCodec::Old(_) => return None,
        })
    }

    fn payload(&mut self, data: MessageBody) -> Option<Payload> {
        let mut builder = PayloadBuilder::default();
        core::mem::take(&mut self.pending_sets).into_iter().for_each(|set| builder.push_frame(set));
        match self.tag_codec {
            TagCodec::Avc | TagCodec::Hevc => self.framing.split(data, &mut builder)?,
            TagCodec::Lpcm(plain) if plain.bit_depth == 16 => {
                let mut samples = BytesMut::from(&data.to_bytes()[..]);
                samples.as_chunks_mut::<2>().0.iter_mut().for_each(|sample| sample.swap(0, 1));
                builder.push_frame(samples.freeze());
            }
            // The AV1 inspector needs contiguous OBUs. The data is almost always a single slice already.
            TagCodec::Av1 => builder.push_frame(data.to_bytes()),
            _ => {
                data.slices().iter().for_each(|slice| builder.push_slice(slice.clone()));
                builder.end_frame();
            }
        }
        Some(builder.finish())
    }

    /// Returns the presentation and decoding timestamps in ticks.
    pub(super) fn times(&mut self, micros: i64, composition_micros: i64, payload: &Payload) -> (i64, i64) {
        let samples = self.inspector.as_ref().and_then(|inspector| samples_of(inspector.codec(), payload));
        if let Some(clock) = &mut self.samples {
            let ticks = clock.ticks(micros, samples, self.clock_rate);
            return (ticks, ticks);
        }
        let pts = self.clock_rate.from_micros(micros.saturating_add(composition_micros));
        (pts, self.clock_rate.from_micros(micros).min(pts))
    }
}

/// Maximum size of a configuration record, enough for a few parameter sets.
const CONFIG_BYTES_MAX: usize = 8 * PARAMETER_SET_BYTES_MAX;
