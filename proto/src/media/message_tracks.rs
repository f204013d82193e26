//! Finds the messages in a publisher's tracks of KLV (RFC 6597) and of ONVIF metadata.
//!
//! Each of their units is one RTP payload, and the last one of a document has the marker bit.

use super::message::{MessageContent, MessageFormat, names};
use super::{Codec, Track, TrackId, Unit};
use crate::limits::MESSAGE_BYTES_MAX;

/// Every KLV packet begins with a SMPTE universal label.
const KLV_START: &[u8] = b"\x06\x0e\x2b\x34";

/// Joins the payloads of one publisher.
#[derive(Debug, Default)]
pub struct MessageAssembler {
    /// The beginning of each track's next document, and its timestamp.
    open: Vec<(TrackId, i64, Vec<u8>)>,
}

impl MessageAssembler {
    /// Returns the name of the messages that a track carries.
    pub fn name_of(track: &Track) -> Option<&'static str> {
        let Codec::Opaque(config) = &track.codec else { return None };
        let encoding = config.rtpmap.as_deref()?.split('/').next()?;
        let known = [("smpte336m", names::KLV), ("vnd.onvif.metadata", names::ONVIF)];
        known.into_iter().find(|(known, _)| encoding.eq_ignore_ascii_case(known)).map(|(_, name)| name)
    }

    /// Takes a unit of a track with this [name](Self::name_of), and returns the message that it completes.
    pub fn push(&mut self, name: &str, unit: &Unit) -> Option<MessageContent> {
        let earlier = self.open.iter().position(|(track, ..)| *track == unit.track).map(|at| self.open.swap_remove(at));
        // In KLV, a new timestamp means that the previous message has lost its end. ONVIF is exempt, because some
        // cameras give each packet of a document its own timestamp.
        let earlier = earlier.filter(|(_, pts, _)| name != names::KLV || *pts == unit.pts);
        let mut bytes = earlier.map_or_else(Vec::new, |(.., bytes)| bytes);
        if bytes.len() <= MESSAGE_BYTES_MAX {
            bytes.extend(unit.payload.frames().flat_map(|frame| frame.slices()).flatten());
        }
        if !unit.marker {
            self.open.push((unit.track, unit.pts, bytes));
            return None;
        }
        let (format, has_start) = match name {
            names::KLV => (MessageFormat::Binary, bytes.starts_with(KLV_START)),
            _ => (MessageFormat::Text, bytes.trim_ascii_start().starts_with(b"<")),
        };
        (has_start && bytes.len() <= MESSAGE_BYTES_MAX).then(|| MessageContent::new(name, format, bytes))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::media::{Kind, Payload};
    use crate::sdp::track_of;

    fn assemble(name: &str, payloads: &[(i64, bool, &[u8])]) -> Vec<Bytes> {
        let mut assembler = MessageAssembler::default();
        let messages = payloads.iter().filter_map(|&(pts, marker, bytes)| {
            let unit = Unit {
                track: TrackId(1),
                pts,
                dts: pts,
                captured: None,
                random_access: true,
                discardable: false,
                marker,
                payload: Payload::single(Bytes::copy_from_slice(bytes)),
            };
            assembler.push(name, &unit)
        });
        messages.map(|content| content.payload).collect()
    }

    #[test]
    fn tracks_are_known_by_their_encoding() {
        let name = |map| MessageAssembler::name_of(&track_of(Kind::Data, 96, map, None));
        let names = ["SMPTE336M/90000", "VND.ONVIF.METADATA/90000", "other/90000"].map(name);
        assert_eq!(names, [Some(names::KLV), Some(names::ONVIF), None]);
    }

    #[test]
    fn klv_without_its_start_or_end_is_dropped() {
        let payloads = [
            (0, true, &b"end"[..]),
            (1, false, KLV_START),
            (2, false, KLV_START),
            (2, true, b"x"),
            (3, true, KLV_START),
        ];
        assert_eq!(assemble(names::KLV, &payloads), [&b"\x06\x0e\x2b\x34x"[..], KLV_START]);
    }

    #[test]
    fn oversized_document_is_dropped_whole() {
        let large = vec![b'<'; MESSAGE_BYTES_MAX];
        let payloads =
            [(0, false, &large[..]), (0, false, &large), (0, true, b"<"), (1, false, b"<a"), (2, true, b"/>")];
        assert_eq!(assemble(names::ONVIF, &payloads), ["<a/>"]);
    }
}
