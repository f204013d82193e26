//! Negotiates the codec and payload type for each section of an offer (RFC 8829 section 5.3, RFC 3264).
//!
//! Each section gets exactly one codec, the most preferred one that fits, along with its RTX format. The codec is
//! therefore known before the first packet arrives.

use super::answer::{LocalMedia, LocalSection};
pub use super::codecs::chosen_for;
use super::codecs::taken_as;
use super::description::{ExtMap, MediaSection, PayloadParams, RemoteDescription, SectionKind};
use crate::media::{Kind, Track, TrackId, Tracks};
use crate::rtp::extension::{ABS_CAPTURE_TIME, MID, PLAYOUT_DELAY, REPAIRED_RID, RID, TRANSPORT_SEQUENCE};

/// The supported RTCP feedback types.
const FEEDBACK: [&str; 5] = ["nack", "nack pli", "ccm fir", "transport-cc", "goog-remb"];

/// Maximum number of simulcast layers per section, which is more than any browser sends.
const LAYERS_MAX: usize = 4;

/// The result of negotiating with a reader.
#[derive(Clone, Debug)]
pub struct ReadNegotiation {
    /// The sections of the answer. Their SSRCs are not assigned yet.
    pub sections: Vec<LocalSection>,
    /// The tracks to send.
    pub negotiated: Vec<ReadTrack>,
    /// Tracks for which the offer has no section or no matching codec.
    pub left_out: Vec<TrackId>,
    /// Metadata tracks to send over data channels, if the offer has a data section.
    pub data: Vec<TrackId>,
}

/// A track negotiated for a reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadTrack {
    /// The id of the track in the stream.
    pub track: TrackId,
    /// The index of its media section.
    pub section: usize,
    /// The negotiated RTP parameters.
    pub format: RtpParams,
}

/// The result of negotiating with a publisher.
#[derive(Clone, Debug)]
pub struct PublishNegotiation {
    /// The sections of the answer.
    pub sections: Vec<LocalSection>,
    /// The tracks to receive. Each simulcast layer is a separate track.
    pub negotiated: Vec<PublishTrack>,
}

/// A track that a publisher sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishTrack {
    /// The track, with the parameters known from the offer.
    pub track: Track,
    /// The index of its media section.
    pub section: usize,
    /// The negotiated RTP parameters.
    pub format: RtpParams,
    /// The RID, if the track is a simulcast layer.
    pub layer: Option<String>,
    /// The media SSRC, if the offer declares it.
    pub source: Option<u32>,
    /// The RTX SSRC, if the offer declares it.
    pub repeat: Option<u32>,
}

/// The negotiated RTP parameters of a track.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RtpParams {
    /// The media payload type.
    pub payload_type: u8,
    /// The RTX payload type (RFC 4588).
    pub rtx_payload_type: Option<u8>,
    /// The receiver may request retransmissions (RFC 4585 section 6.2.1).
    pub nack: bool,
    /// The receiver may request keyframes.
    pub pli: bool,
    /// The receiver sends transport-wide congestion control feedback.
    pub transport_cc: bool,
    /// The header extension ids.
    pub extensions: ExtensionIds,
    /// The media id of the section.
    pub mid: String,
}

/// The ids of the negotiated header extensions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExtensionIds {
    /// [`TRANSPORT_SEQUENCE`].
    pub transport_sequence: Option<u8>,
    /// [`MID`].
    pub mid: Option<u8>,
    /// [`RID`].
    pub rid: Option<u8>,
    /// [`REPAIRED_RID`].
    pub repaired_rid: Option<u8>,
    /// [`PLAYOUT_DELAY`].
    pub playout_delay: Option<u8>,
    /// [`ABS_CAPTURE_TIME`].
    pub capture_time: Option<u8>,
}

/// Negotiates sending `tracks` to a reader.
pub fn reading(offer: &RemoteDescription, tracks: &Tracks) -> ReadNegotiation {
    let mut left: Vec<TrackId> = tracks.iter().map(|(id, _)| id).collect();
    let mut agreed =
        ReadNegotiation { sections: Vec::new(), negotiated: Vec::new(), left_out: Vec::new(), data: Vec::new() };
    // A limit on the playout delay applies to video alone, which could then not wait for late audio.
    let has_audio = tracks.iter().any(|(_, track)| track.kind() == Kind::Audio && is_receivable(offer, track));
    let extensions: &[&str] = if has_audio {
        &[TRANSPORT_SEQUENCE, MID, ABS_CAPTURE_TIME]
    } else {
        &[TRANSPORT_SEQUENCE, MID, ABS_CAPTURE_TIME, PLAYOUT_DELAY]
    };
    for (index, section) in offer.sections.iter().enumerate() {
        let found = is_wanted(section, section.receives).then(|| {
            left.iter().enumerate().find_map(|(at, id)| {
                let track = tracks.get(*id).filter(|track| is_of(section, track))?;
                Some((at, *id, chosen_for(&track.codec, track.clock_rate, &section.payloads)?))
            })
        });
        let mut media = found.flatten().map(|(at, track, payload)| {
            left.remove(at);
            let (media, format) = agree(section, payload, extensions);
            agreed.negotiated.push(ReadTrack { track, section: index, format });
            LocalMedia { sends: true, ..media }
        });
        media = media.or_else(|| inactive_first(section, index));
        if section.kind == SectionKind::Data && !section.is_refused {
            let (data, others) = left.into_iter().partition(|id| tracks.get(*id).is_some_and(is_metadata));
            left = others;
            agreed.data.extend::<Vec<TrackId>>(data);
            media = (!agreed.data.is_empty()).then(LocalMedia::default);
        }
        agreed.sections.push(written(section, media));
    }
    agreed.left_out = left;
    agreed
}

/// Accepts the offer's section for data channels even without a track for it. Returns false if there is none.
pub fn accept_data_section(offer: &RemoteDescription, agreed: &mut ReadNegotiation) -> bool {
    let mut sections = offer.sections.iter().zip(&mut agreed.sections);
    let found = sections.find(|(section, _)| section.kind == SectionKind::Data && !section.is_refused);
    found.map(|(section, answer)| *answer = written(section, Some(LocalMedia::default()))).is_some()
}

/// Whether a reader's offer has a section and a codec for this track.
pub fn is_receivable(offer: &RemoteDescription, track: &Track) -> bool {
    let mut sections = offer.sections.iter().filter(|it| is_wanted(it, it.receives) && is_of(it, track));
    sections.any(|section| chosen_for(&track.codec, track.clock_rate, &section.payloads).is_some())
}

/// Negotiates receiving tracks from a publisher.
pub fn publishing(offer: &RemoteDescription) -> PublishNegotiation {
    let mut agreed = PublishNegotiation { sections: Vec::new(), negotiated: Vec::new() };
    for (index, section) in offer.sections.iter().enumerate() {
        let found = is_wanted(section, section.sends).then(|| taken_as(section)).flatten();
        let media = found.map(|(track, payload)| {
            let (media, format) = agree(section, payload, &[TRANSPORT_SEQUENCE, MID, RID, REPAIRED_RID]);
            let layers: Vec<String> = section.layers.iter().take(LAYERS_MAX).cloned().collect();
            let mapping = PublishTrack { track, section: index, format, layer: None, source: None, repeat: None };
            if layers.is_empty() {
                let source = section.sources.first().copied();
                let repeat = section.repeats.iter().find(|(media, _)| Some(*media) == source);
                agreed.negotiated.push(PublishTrack { source, repeat: repeat.map(|(_, repeat)| *repeat), ..mapping });
            } else {
                agreed
                    .negotiated
                    .extend(layers.iter().map(|layer| PublishTrack { layer: Some(layer.clone()), ..mapping.clone() }));
            }
            LocalMedia { receives: true, layers, ..media }
        });
        let media = media.or_else(|| inactive_first(section, index));
        agreed.sections.push(written(section, media));
    }
    agreed
}

/// Returns the tracks of an answer, given the payload types received so far. Those are needed because an answer may
/// list several codecs per section, or sections that carry no media.
pub fn receiving(answer: &RemoteDescription, received: &[u8]) -> Vec<PublishTrack> {
    let mut answer = answer.clone();
    for section in &mut answer.sections {
        match section.payloads.iter().position(|payload| received.contains(&payload.payload_type)) {
            Some(at) => section.payloads[..=at].rotate_right(1),
            None => section.sends = false,
        }
    }
    publishing(&answer).negotiated
}

fn is_wanted(section: &MediaSection, has_direction: bool) -> bool {
    !section.is_refused && has_direction && matches!(section.kind, SectionKind::Audio | SectionKind::Video)
}

/// Whether the track carries metadata such as KLV, whose units are self-contained.
fn is_metadata(track: &Track) -> bool {
    track.kind() == Kind::Data && track.codec.label() == "KLV"
}

/// Keeps an unusable first section as inactive instead of rejecting it. All sections share its transport (RFC 8843
/// section 7.2.1), and Chromium refuses an answer that rejects the first section but accepts another.
fn inactive_first(section: &MediaSection, index: usize) -> Option<LocalMedia> {
    let is_media = matches!(section.kind, SectionKind::Audio | SectionKind::Video);
    let payload = section.payloads.first().filter(|_| index == 0 && is_media && !section.is_refused)?;
    Some(agree(section, payload.clone(), &[]).0)
}

fn written(section: &MediaSection, media: Option<LocalMedia>) -> LocalSection {
    LocalSection { mid: section.mid.clone(), kind: section.kind, media, offered: section.payloads.first().cloned() }
}

fn is_of(section: &MediaSection, track: &Track) -> bool {
    match section.kind {
        SectionKind::Audio => track.kind() == Kind::Audio,
        SectionKind::Video => track.kind() == Kind::Video,
        SectionKind::Data | SectionKind::Other => false,
    }
}

/// Builds a section's answer and RTP parameters for the chosen codec.
fn agree(section: &MediaSection, mut payload: PayloadParams, wanted: &[&str]) -> (LocalMedia, RtpParams) {
    payload.feedback.retain(|words| FEEDBACK.iter().any(|known| known.eq_ignore_ascii_case(words)));
    let extensions: Vec<ExtMap> =
        section.extensions.iter().filter(|extension| wanted.contains(&extension.uri.as_str())).cloned().collect();
    let numbered = |uri: &str| extensions.iter().find(|extension| extension.uri == uri).map(|extension| extension.id);
    let rtx = section.payloads.iter().find(|other| other.repeats() == Some(payload.payload_type)).cloned();
    let format = RtpParams {
        payload_type: payload.payload_type,
        rtx_payload_type: rtx.as_ref().map(|rtx| rtx.payload_type),
        nack: payload.has_feedback("nack"),
        pli: payload.has_feedback("nack pli") || payload.has_feedback("ccm fir"),
        transport_cc: payload.has_feedback("transport-cc"),
        extensions: ExtensionIds {
            transport_sequence: numbered(TRANSPORT_SEQUENCE),
            mid: numbered(MID),
            rid: numbered(RID),
            repaired_rid: numbered(REPAIRED_RID),
            playout_delay: numbered(PLAYOUT_DELAY),
            capture_time: numbered(ABS_CAPTURE_TIME),
        },
        mid: section.mid.clone(),
    };
    let payloads = core::iter::once(payload).chain(rtx).collect();
    (LocalMedia { payloads, extensions, ..LocalMedia::default() }, format)
}

#[cfg(test)]
#[path = "negotiate_tests.rs"]
mod tests;
