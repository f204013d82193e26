//! Extracts audio frames from PES packets, whose boundaries need not align with frames.

use bytes::Bytes;

use super::parser::ParserOutput;
use crate::bitstream::aac::{Adts, build_asc, config_from_asc};
use crate::bitstream::aac_program::config_in_frame;
use crate::bitstream::latm::{StreamMuxConfig, access_units};
use crate::bitstream::samples::samples_of;
use crate::bitstream::{ElementaryStream, ac3, mpeg_audio};
use crate::media::{Ac3Config, Codec, MpegAudioConfig, Payload, Track, TrackId};
use crate::time::ClockRate;

/// How audio frames are delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AudioFraming {
    /// AAC with ADTS headers.
    Adts,
    /// AAC in length-prefixed LATM elements (ISO/IEC 14496-3 section 1.7.2).
    Loas,
    /// MPEG-1 and MPEG-2 audio.
    Mpeg,
    /// AC-3.
    Ac3,
}

/// The maximum frame size in bytes. Except for free-format MPEG audio, every frame length fits in 13 bits.
const FRAME_BYTES_MAX: usize = 1 << 13;

/// Parses one audio stream.
#[derive(Debug)]
pub(super) struct AudioParser {
    framing: AudioFraming,
    /// Created once a frame has identified the codec.
    stream: Option<ElementaryStream>,
    /// The parameters in the last frame's header.
    params: Option<AudioParams>,
    /// The current LATM configuration.
    mux: Option<StreamMuxConfig>,
    /// The start of a frame that continues in the next packet.
    rest: Vec<u8>,
    /// Whether bytes were skipped before `rest`.
    is_rest_doubtful: bool,
    /// The start of the last frame's header.
    lead: Option<[u8; 3]>,
    /// The next frame's timestamp, in 90 kHz ticks.
    at: Option<i64>,
}

/// Codec variant, sample rate and channel count.
type AudioParams = (u8, u32, u8);

/// The result of looking for a frame at the start of a buffer.
enum FrameSearch {
    /// A complete frame of this many bytes.
    Frame(usize),
    /// An incomplete frame.
    Cut,
    /// No frame.
    Noise,
}

impl AudioFraming {
    fn find(self, bytes: &[u8]) -> FrameSearch {
        let length = match self {
            Self::Adts if bytes.len() < 7 => None,
            Self::Adts => Adts::parse(bytes).ok().map(|header| header.frame_len),
            Self::Loas if bytes.len() < 3 => None,
            Self::Loas => loas_length(bytes),
            Self::Mpeg if bytes.len() < mpeg_audio::HEADER => None,
            // In the free format, each packet is one frame.
            Self::Mpeg => {
                mpeg_audio::MpegAudioFrameHeader::parse(bytes).ok().map(|header| header.len.unwrap_or(bytes.len()))
            }
            Self::Ac3 if bytes.len() < ac3::HEAD => None,
            Self::Ac3 => ac3::Ac3FrameHeader::parse(bytes).ok().map(|header| header.len),
        };
        match length {
            Some(0) => FrameSearch::Noise,
            Some(length) if length <= bytes.len() => FrameSearch::Frame(length),
            Some(_) => FrameSearch::Cut,
            None if self.may_begin(bytes) => FrameSearch::Cut,
            None => FrameSearch::Noise,
        }
    }

    /// Whether the bytes could be the start of a truncated header.
    fn may_begin(self, bytes: &[u8]) -> bool {
        let (header, sync): (usize, u8) = match self {
            Self::Adts => (7, 0xff),
            Self::Loas => (3, 0x56),
            Self::Mpeg => (mpeg_audio::HEADER, 0xff),
            Self::Ac3 => (ac3::HEAD, 0x0b),
        };
        bytes.len() < header && bytes.first() == Some(&sync)
    }

    /// Whether these bytes are what may follow a frame.
    fn may_follow(self, bytes: &[u8]) -> bool {
        bytes.is_empty() || !matches!(self.find(bytes), FrameSearch::Noise)
    }
}

impl AudioParser {
    pub(super) const fn new(framing: AudioFraming) -> Self {
        Self {
            framing,
            stream: None,
            params: None,
            mux: None,
            rest: Vec::new(),
            is_rest_doubtful: false,
            lead: None,
            at: None,
        }
    }

    pub(super) fn track(&self) -> Option<Track> {
        self.stream.as_ref()?.track()
    }

    pub(super) const fn next_time(&self) -> Option<i64> {
        self.at
    }

    /// Discards the partial frame and the timestamp after packet loss.
    pub(super) fn lose(&mut self) {
        self.rest.clear();
        self.at = None;
    }

    /// Discards the partial frame but keeps the timestamp. Returns whether there was one.
    pub(super) fn end(&mut self) -> bool {
        let is_cut = !self.rest.is_empty();
        self.rest.clear();
        is_cut
    }

    /// Processes a PES packet. Its PTS belongs to the first frame that starts in it (section 2.4.3.7).
    pub(super) fn take(
        &mut self,
        track: TrackId,
        body: &Bytes,
        pts: Option<i64>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        self.correct_framing(body);
        let begun = self.rest.len();
        let data = if begun == 0 {
            body.clone()
        } else {
            let mut joined = core::mem::take(&mut self.rest);
            joined.extend_from_slice(body);
            joined.into()
        };
        let (mut at, mut stamp, mut dropped) = (0, pts, 0);
        let mut noise = begun > 0 && self.is_rest_doubtful;
        while at < data.len() {
            let found = if noise { self.find_in_noise(&data[at..]) } else { self.framing.find(&data[at..]) };
            if at >= begun && !matches!(found, FrameSearch::Noise) {
                self.at = stamp.take().or(self.at);
            }
            match found {
                FrameSearch::Frame(length) => {
                    self.lead = data[at..].first_chunk().copied();
                    dropped += u32::from(!self.frame(track, data.slice(at..at + length), out));
                    at += length;
                    noise = false;
                }
                FrameSearch::Cut => break,
                FrameSearch::Noise => {
                    dropped += u32::from(!noise && self.stream.is_some());
                    noise = true;
                    at += 1;
                }
            }
        }
        self.is_rest_doubtful = noise;
        let rest = &data[at.min(data.len())..];
        if rest.len() <= FRAME_BYTES_MAX {
            self.rest.extend_from_slice(rest);
        }
        dropped
    }

    /// Some broadcasters list AAC as MPEG audio.
    fn correct_framing(&mut self, body: &[u8]) {
        let adts = AudioFraming::Adts;
        if self.framing == AudioFraming::Mpeg
            && self.stream.is_none()
            && matches!(adts.find(body), FrameSearch::Frame(length) if adts.may_follow(&body[length..]))
        {
            *self = Self::new(adts);
        }
    }

    /// Any data has some sync words, and a false one would change the track. A header is believed if it is like the
    /// last one, or if another follows its frame.
    fn find_in_noise(&self, bytes: &[u8]) -> FrameSearch {
        let is_familiar = self.lead.is_some_and(|lead| bytes.starts_with(&lead));
        match self.framing.find(bytes) {
            FrameSearch::Frame(length) if !is_familiar && !self.framing.may_follow(&bytes[length..]) => {
                FrameSearch::Noise
            }
            found => found,
        }
    }

    /// Processes a complete frame. Returns whether it produced a unit.
    fn frame(&mut self, track: TrackId, frame: Bytes, out: &mut impl FnMut(ParserOutput)) -> bool {
        match self.framing {
            AudioFraming::Adts => {
                let Ok(header) = Adts::parse(&frame) else { return false };
                let Adts { object_type, sample_rate, channels, header_len, .. } = header;
                let (payload, codec_of) = (frame.slice(header_len..), |asc| config_from_asc(asc).ok().map(Codec::Aac));
                if channels > 0 {
                    let codec = || codec_of(build_asc(object_type, sample_rate, channels)?);
                    return self.follow((object_type, sample_rate, channels), codec, out)
                        && self.unit(track, payload, out);
                }
                // An element describes the channels. ffmpeg sends it only with its first frame.
                match config_in_frame(&header, &payload) {
                    Some((asc, length)) => {
                        self.follow((digest(&asc), sample_rate, 0), || codec_of(asc), out)
                            && self.unit(track, payload.slice(length..), out)
                    }
                    None => matches!(self.params, Some((_, _, 0))) && self.unit(track, payload, out),
                }
            }
            AudioFraming::Loas => {
                let Ok(units) = access_units(&mut self.mux, true, &frame.slice(3..)) else { return false };
                let Some(aac) = self.mux.as_ref().map(|mux| mux.aac.clone()) else { return false };
                let params = (digest(&aac.asc), aac.sample_rate, aac.channels);
                self.follow(params, || Some(Codec::Aac(aac)), out)
                    && units.into_iter().all(|unit| self.unit(track, unit, out))
            }
            AudioFraming::Mpeg => {
                let Ok(header) = mpeg_audio::MpegAudioFrameHeader::parse(&frame) else { return false };
                let MpegAudioConfig { sample_rate, channels, layer } = header.config;
                self.follow((layer, sample_rate, channels), || Some(Codec::MpegAudio(header.config)), out)
                    && self.unit(track, frame, out)
            }
            AudioFraming::Ac3 => {
                let Ok(header) = ac3::Ac3FrameHeader::parse(&frame) else { return false };
                let Ac3Config { sample_rate, channels } = header.config;
                self.follow((0, sample_rate, channels), || Some(Codec::Ac3(header.config)), out)
                    && self.unit(track, frame, out)
            }
        }
    }

    /// Restarts the stream if a frame's parameters changed. Returns whether they describe a valid codec.
    fn follow(
        &mut self,
        params: AudioParams,
        codec: impl FnOnce() -> Option<Codec>,
        out: &mut impl FnMut(ParserOutput),
    ) -> bool {
        if self.params != Some(params) {
            let Some(codec) = codec() else { return false };
            if self.stream.replace(ElementaryStream::new(codec)).is_some()
                && let Some(track) = self.track()
            {
                out(ParserOutput::Renewed(track));
            }
            self.params = Some(params);
        }
        true
    }

    fn unit(&mut self, track: TrackId, bytes: Bytes, out: &mut impl FnMut(ParserOutput)) -> bool {
        let (Some(stream), Some(time)) = (&mut self.stream, self.at) else { return false };
        let Some(taken) = stream.take(track, Payload::single(bytes), (time, None), ClockRate::VIDEO) else {
            return false;
        };
        let (_, rate) = crate::bitstream::samples::rates(stream.codec());
        let lasts = samples_of(stream.codec(), &taken.unit.payload).zip(rate);
        let ticks = lasts.map_or(0, |(samples, rate)| rate.convert(samples.into(), ClockRate::VIDEO));
        self.at = Some(time + ticks);
        out(ParserOutput::Unit(taken));
        true
    }
}

/// Hashes a configuration, to detect changes other than rate and channels.
fn digest(asc: &[u8]) -> u8 {
    asc.iter().fold(0, |sum, byte| sum.rotate_left(1) ^ byte)
}

/// Returns the size of an `AudioSyncStream` element, including its header of 11 sync bits and 13 length bits.
fn loas_length(bytes: &[u8]) -> Option<usize> {
    let head: &[u8; 3] = bytes.first_chunk()?;
    let is_one = head[0] == 0x56 && head[1] & 0xe0 == 0xe0;
    is_one.then(|| 3 + (usize::from(head[1] & 0x1f) << 8 | usize::from(head[2])))
}
