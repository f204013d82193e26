//! The multivariant playlist (section 4.4.6).

use super::language_names::language_name;
use super::rendition::{Rendition, Variant};
use super::template::PlaylistTemplate;
use super::window::{Segment, Window};
use crate::bitstream::{Captions, DynamicRange, FrameRate, av1, h264, h265};
use crate::media::{AudioRole, Codec, Kind, TrackTags, Tracks};
use crate::mp4::rfc6381;
use crate::opaque;

/// A rendition's attributes in the multivariant playlist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RenditionInfo {
    /// Peak bit rate of the listed segments, in bits per second.
    pub bandwidth: u64,
    /// Average bit rate of the listed segments, in bits per second.
    pub average_bandwidth: u64,
    /// RFC 6381 codec strings.
    pub codecs: Vec<String>,
    /// Attributes of the video track, if any.
    pub video: Option<VideoAttributes>,
    /// Number of audio channels.
    pub channels: Option<u8>,
    /// The language and purpose of the audio.
    pub tags: TrackTags,
}

/// The attributes of a video track.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct VideoAttributes {
    /// Width and height.
    pub resolution: Option<(u32, u32)>,
    /// The measured frame rate, or else the one that the parameter sets declare.
    pub frame_rate: Option<f64>,
    /// The dynamic range.
    pub range: DynamicRange,
}

/// One of several audio renditions.
#[derive(Clone, Copy)]
struct AudioAlternative<'a> {
    rendition: Rendition,
    info: &'a RenditionInfo,
}

/// One `EXT-X-STREAM-INF` entry.
#[derive(Clone)]
struct VariantStream<'a> {
    /// The rendition whose media playlist the entry points to.
    rendition: Rendition,
    info: &'a RenditionInfo,
    /// The name and members of the associated audio group.
    audio: Option<(&'a str, Vec<&'a RenditionInfo>)>,
}

impl RenditionInfo {
    /// Derives the attributes from the listed segments.
    fn of(window: &Window, index: usize, rendition: Rendition, variant: Variant) -> Self {
        let known: Vec<(&Segment, i64)> = window
            .listed()
            .map(|segment| (segment, segment.length_micros()))
            .filter(|(segment, micros)| segment.duration_micros.is_some() || *micros > 0)
            .collect();
        // Fall back to the open segment if none is complete.
        let complete: Vec<_> = known.iter().filter(|(segment, _)| segment.duration_micros.is_some()).copied().collect();
        let listed = if complete.is_empty() { known } else { complete };
        let rate = |bytes: usize, micros: i64| (bytes as u64 * 8).saturating_mul(1_000_000) / micros.max(1) as u64;
        let bandwidth = listed.iter().map(|(segment, micros)| rate(segment.bytes(index), *micros)).max().unwrap_or(0);
        let bytes = listed.iter().map(|(segment, _)| segment.bytes(index)).sum();
        let micros = listed.iter().map(|(_, micros)| micros).sum();
        let tracks: Option<&Tracks> = window.listed().rev().find_map(|segment| segment.tracks.as_ref());
        let mut info = Self { bandwidth, average_bandwidth: rate(bytes, micros), ..Self::default() };
        tracks.iter().for_each(|tracks| info.describe(rendition, variant, tracks));
        if let Some(video) = &mut info.video {
            video.frame_rate = measured_rate(window).or(video.frame_rate);
        }
        info
    }

    /// Adds the attributes of a rendition's tracks.
    pub(super) fn describe(&mut self, rendition: Rendition, variant: Variant, tracks: &Tracks) {
        for (id, track) in rendition.tracks(variant, tracks) {
            self.codecs.extend(rfc6381(&track.codec));
            match track.kind() {
                Kind::Video => self.video = Some(VideoAttributes::of(&track.codec)),
                Kind::Audio => (self.channels, self.tags) = (channels(&track.codec), tracks.tags(id)),
                Kind::Data => {}
            }
        }
    }

    /// Returns the attributes with AAC-LC in place of any audio.
    fn with_aac(&self) -> Self {
        let video = self.codecs.first().filter(|_| self.video.is_some()).cloned();
        Self { codecs: video.into_iter().chain(["mp4a.40.2".to_owned()]).collect(), ..self.clone() }
    }

    /// Returns the codec family that players support as a whole, such as `mp4a` or `ac-3`, once the codec is known.
    fn family(&self) -> Option<&str> {
        match self.codecs.first()?.as_str() {
            "mp4a.40.33" | "mp4a.40.34" => Some("mp3"),
            name => name.split('.').next(),
        }
    }
}

/// The codec family that every player supports.
const AAC: &str = "mp4a";

/// The group ID of audio that is muxed with the video.
const MUXED: &str = "muxed";

/// The group ID of closed captions.
const CAPTIONS: &str = "captions";

/// Renders the multivariant playlist.
///
/// A player picks the first variant whose codecs it supports. Audio renditions are therefore grouped by codec, with one
/// variant per group. If none is AAC, a video-only variant is added.
pub fn multivariant_playlist(window: &Window, renditions: &[Rendition], variant: Variant) -> PlaylistTemplate {
    multivariant_playlist_with(window, renditions, variant, false)
}

/// Like [`multivariant_playlist`]. `offers_aac` adds a last variant for [`Rendition::Converted`], which need not exist
/// yet. It has the bandwidth of the largest, so that players choose by order and codec.
pub fn multivariant_playlist_with(
    window: &Window,
    renditions: &[Rendition],
    variant: Variant,
    offers_aac: bool,
) -> PlaylistTemplate {
    let with_info =
        |(index, rendition): (usize, &Rendition)| (*rendition, RenditionInfo::of(window, index, *rendition, variant));
    let renditions: Vec<_> = renditions.iter().enumerate().map(with_info).collect();
    render(&renditions, variant, window.captions(), offers_aac)
}

/// Renders the playlist for these renditions, of which those with video come first.
pub(super) fn render(
    renditions: &[(Rendition, RenditionInfo)],
    variant: Variant,
    captions: Captions,
    offers_aac: bool,
) -> PlaylistTemplate {
    let mut text = PlaylistTemplate::default();
    text.line(format_args!("#EXTM3U"));
    let version = if variant == Variant::Mpegts { 3 } else { 9 };
    text.line(format_args!("#EXT-X-VERSION:{version}"));
    let all = || renditions.iter().map(|(rendition, info)| AudioAlternative { rendition: *rendition, info });
    let audio: Vec<AudioAlternative<'_>> = all().filter(|one| one.rendition.is_audio()).collect();
    let mut groups: Vec<&str> = Vec::new();
    for family in audio.iter().filter_map(|alternative| alternative.info.family()) {
        if !groups.contains(&family) {
            groups.push(family);
        }
    }
    for group in &groups {
        put_audio_group(&mut text, group, &audio);
    }
    let muxed = all().find(|one| {
        matches!(one.rendition, Rendition::Main | Rendition::Converted) && one.info.tags != TrackTags::default()
    });
    if let Some(AudioAlternative { rendition, info }) = muxed {
        // Without a URI, the audio is in the variant's own segments.
        let names = audio_names(&numbered_label(rendition, info.tags), info.tags);
        text.line(format_args!("#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID=\"{MUXED}\",{names},DEFAULT=YES,AUTOSELECT=YES"));
    }
    let captions = CaptionChannel::all(captions);
    for CaptionChannel { id, name } in &captions {
        put_caption_channel(&mut text, name, id);
    }
    // Players start with the video rendition, or else the first audio rendition.
    let Some(first) = all().next() else { return text };
    let has_video = !first.rendition.is_audio() && !matches!(first.rendition, Rendition::Main | Rendition::Converted);
    let converted = first.info.with_aac();
    let mut choices: Vec<VariantStream<'_>> = Vec::new();
    for group in &groups {
        let mut own = audio.iter().filter(|alternative| alternative.info.family() == Some(group)).peekable();
        let Some(begins) = (if has_video { Some(&first) } else { own.peek().copied() }) else { continue };
        let (rendition, info) = (begins.rendition, begins.info);
        choices.push(VariantStream {
            rendition,
            info,
            audio: Some((group, own.map(|alternative| alternative.info).collect())),
        });
    }
    if choices.is_empty() || has_video && !groups.contains(&AAC) && !offers_aac {
        let audio = muxed.map(|_| (MUXED, Vec::new()));
        choices.push(VariantStream { rendition: first.rendition, info: first.info, audio });
    }
    // Each further video comes with the same audio as the first.
    let of_first = choices.clone();
    for AudioAlternative { rendition, info } in all().skip(1).filter(|one| !one.rendition.is_audio()) {
        choices.extend(of_first.iter().map(|choice| VariantStream { rendition, info, ..choice.clone() }));
    }
    if offers_aac {
        choices.push(VariantStream { rendition: Rendition::Converted, info: &converted, audio: None });
    }
    for choice in &choices {
        // A video-only variant gets the highest bandwidth of its video, so that no player drops audio to save some.
        // A member may be listed twice, with different rates.
        let is_member = matches!(choice.rendition, Rendition::Member(_));
        let alike = || choices.iter().filter(|other| !is_member || core::ptr::eq(other.info, choice.info));
        let rate = |of: fn(&RenditionInfo) -> u64| match choice.audio {
            Some(_) => choice.rate(of),
            None => alike().map(|other| other.rate(of)).max().unwrap_or(0),
        };
        let (bandwidth, average) = (rate(|info| info.bandwidth), rate(|info| info.average_bandwidth));
        let mut line = format!("#EXT-X-STREAM-INF:BANDWIDTH={bandwidth},AVERAGE-BANDWIDTH={average}");
        line += &format!(",CODECS=\"{}\"", choice.codecs().join(","));
        if let Some(video) = &choice.info.video {
            put_video_attributes(&mut line, video);
            // `NONE` would switch off the decoder of hls.js, although captions may start later.
            if !captions.is_empty() {
                line += &format!(",CLOSED-CAPTIONS=\"{CAPTIONS}\"");
            }
        }
        if let Some((group, _)) = choice.audio {
            line += &format!(",AUDIO=\"{group}\"");
        }
        text.line(format_args!("{line}"));
        text.uri(format_args!("{}_stream.m3u8", choice.rendition));
    }
    text
}

/// Returns a multivariant playlist that declares the first channel of captions, if it has video and declares none.
///
/// Shaka Player otherwise searches up to three segments for captions, and fails if one of them has only parts so far.
/// `CLOSED-CAPTIONS=NONE` would prevent that too, but also switch off the decoder of hls.js.
pub fn with_caption_channel(playlist: &PlaylistTemplate) -> Option<PlaylistTemplate> {
    let text = playlist.plain();
    if !text.contains("RESOLUTION=") || text.contains("CLOSED-CAPTIONS") {
        return None;
    }
    let variants_start = text.find("#EXT-X-STREAM-INF")?;
    let mut declared = PlaylistTemplate::default();
    declared.copy(playlist, 0..variants_start);
    put_caption_channel(&mut declared, "CC1", "CC1");
    declared.copy(playlist, variants_start..text.len());
    Some(declared)
}

fn put_caption_channel(text: &mut PlaylistTemplate, name: &str, id: &str) {
    text.line(format_args!(
        "#EXT-X-MEDIA:TYPE=CLOSED-CAPTIONS,GROUP-ID=\"{CAPTIONS}\",NAME=\"{name}\",INSTREAM-ID=\"{id}\""
    ));
}

fn put_audio_group(text: &mut PlaylistTemplate, group: &str, all: &[AudioAlternative<'_>]) {
    let has_choice = all.iter().any(|one| one.info.tags != all[0].info.tags);
    let mut labels = Vec::new();
    let members = all.iter().filter(|one| one.info.family() == Some(group));
    for (index, AudioAlternative { rendition, info }) in members.enumerate() {
        let default = if index == 0 { "YES" } else { "NO" };
        let channels = info.channels.map_or_else(String::new, |channels| format!("CHANNELS=\"{channels}\","));
        let mut label = match &info.tags.language {
            Some(language) if has_choice => language_name(language).to_owned(),
            _ => numbered_label(*rendition, info.tags),
        };
        // A name must be unique in its group.
        let own = (label.clone(), info.tags.role);
        if labels.contains(&own) {
            label = format!("{label} {}", index + 1);
        }
        labels.push(own);
        let names = audio_names(&label, info.tags);
        text.tag(
            format_args!(
                "#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID=\"{group}\",{names},DEFAULT={default},AUTOSELECT=YES,{channels}"
            ),
            format_args!("{rendition}_stream.m3u8"),
            "",
        );
    }
}

/// The label of audio that has no language, or no alternative.
fn numbered_label(rendition: Rendition, tags: TrackTags) -> String {
    tags.language.map_or_else(|| rendition.to_string(), |language| format!("{rendition} {language}"))
}

/// The attributes by which viewers and players choose.
fn audio_names(label: &str, TrackTags { language, role, .. }: TrackTags) -> String {
    let (purpose, characteristic) = match role {
        AudioRole::Main => ("", None),
        AudioRole::CleanEffects => (" without speech", None),
        AudioRole::HearingImpaired => (" clear speech", Some("enhances-speech-intelligibility")),
        AudioRole::Description => (" description", Some("describes-video")),
    };
    let mut names = format!("NAME=\"{label}{purpose}\"");
    // Apple's rule 8.10 requires the attribute.
    let code = language.map_or_else(|| "und".to_owned(), |language| language.shortest().to_string());
    names.extend([",LANGUAGE=\"", &code, "\""]);
    names.extend(characteristic.map(|name| format!(",CHARACTERISTICS=\"public.accessibility.{name}\"")));
    names
}

fn put_video_attributes(line: &mut String, video: &VideoAttributes) {
    if let Some((width, height)) = video.resolution {
        *line += &format!(",RESOLUTION={width}x{height}");
    }
    if let Some(rate) = video.frame_rate {
        *line += &format!(",FRAME-RATE={rate:.3}");
    }
    match video.range {
        DynamicRange::Standard => {}
        DynamicRange::Pq => *line += ",VIDEO-RANGE=PQ",
        DynamicRange::Hlg => *line += ",VIDEO-RANGE=HLG",
    }
}

impl VariantStream<'_> {
    /// Returns the bit rate of the video plus the largest audio rendition.
    fn rate(&self, rate: fn(&RenditionInfo) -> u64) -> u64 {
        let audio = self.audio.iter().flat_map(|(_, audio)| audio);
        let peak_audio = audio.map(|info| rate(info)).max().unwrap_or(0);
        if self.info.video.is_some() { rate(self.info) + peak_audio } else { rate(self.info).max(peak_audio) }
    }

    fn codecs(&self) -> Vec<&str> {
        let mut names: Vec<&str> = Vec::new();
        let audio = self.audio.iter().flat_map(|(_, audio)| audio).flat_map(|info| &info.codecs);
        for name in self.info.codecs.iter().chain(audio) {
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
        names
    }
}

/// A caption channel as listed in the playlist.
struct CaptionChannel {
    id: &'static str,
    name: &'static str,
}

impl CaptionChannel {
    /// Lists digital captions only without line 21 captions, because they carry the same text.
    fn all(captions: Captions) -> Vec<Self> {
        let digital = captions.digital && !captions.first && !captions.second;
        let all = [
            (captions.first, Self { id: "CC1", name: "Captions" }),
            (captions.second, Self { id: "CC3", name: "Captions 2" }),
            (digital, Self { id: "SERVICE1", name: "Captions" }),
        ];
        all.into_iter().filter(|(is_there, _)| *is_there).map(|(_, channel)| channel).collect()
    }
}

/// Measures the frame rate of the leading track in the newest complete segment.
fn measured_rate(window: &Window) -> Option<f64> {
    let segment = window.listed().rev().find(|segment| segment.units > 0 && segment.duration_micros > Some(0))?;
    Some(f64::from(segment.units) * 1e6 / segment.duration_micros? as f64)
}

impl VideoAttributes {
    fn of(codec: &Codec) -> Self {
        let of = |width, height, frame_rate: Option<FrameRate>, range| {
            let frame_rate = frame_rate.map(|rate| f64::from(rate.num) / f64::from(rate.den));
            Self { resolution: Some((width, height)), frame_rate, range }
        };
        let known = match codec {
            Codec::H264(config) => {
                let sps = config.sps.first().and_then(|sps| h264::Sps::parse(sps).ok());
                sps.map(|sps| of(sps.width, sps.height, sps.frame_rate, sps.range))
            }
            Codec::H265(config) => {
                let sps = config.sps.first().and_then(|sps| h265::Sps::parse(sps).ok());
                sps.map(|sps| of(sps.width, sps.height, sps.frame_rate, sps.range))
            }
            Codec::Av1(config) => {
                let sequence = av1::SequenceHeader::parse(&config.sequence_header).ok();
                sequence.map(|sequence| of(sequence.width, sequence.height, None, sequence.range))
            }
            Codec::Vp9(config) => Some(of(config.width, config.height, None, DynamicRange::Standard)),
            _ => None,
        };
        known.unwrap_or_default()
    }
}

fn channels(codec: &Codec) -> Option<u8> {
    match codec {
        Codec::Aac(config) => Some(config.channels),
        Codec::Opus(config) => Some(config.channels),
        Codec::MpegAudio(config) => Some(config.channels),
        Codec::Ac3(config) => Some(config.channels),
        Codec::Flac(config) => Some(config.channels),
        Codec::Opaque(config) => channels(&opaque::codec(config)?),
        _ => None,
    }
}
