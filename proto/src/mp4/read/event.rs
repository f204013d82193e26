//! Reads the `emsg` boxes (ISO/IEC 23009-1 section 5.10.3.3) that have KLV, SCTE-35 or ID3.

use bytes::Bytes;

use super::boxes::FieldReader;
use super::{Mp4Error, rate};
use crate::media::message::names;
use crate::media::{MessageContent, MessageFormat, MessageQueue, StampedMessage};
use crate::mp4::messages::STANDARD_SCHEMES;
use crate::ts::Splice;

/// The messages of a demuxer.
#[derive(Debug, Default)]
pub(super) struct EventReader {
    pub(super) messages: MessageQueue,
    /// The boxes of version 0, whose times count from the start of the next fragment.
    relative: MessageQueue,
}

impl EventReader {
    pub(super) fn read(&mut self, body: &[u8]) -> Result<(), Mp4Error> {
        /// The duration and the id.
        const UNUSED_BYTES: usize = 8;
        let mut fields = FieldReader::new(b"emsg", body);
        let (version, _) = fields.version()?;
        // The two versions have their fields in different orders.
        let early_scheme = if version == 0 { Some(read_scheme(&mut fields)?) } else { None };
        let clock_rate = rate(fields.u32()?)?;
        let ticks = fields.number(version)?;
        fields.skip(UNUSED_BYTES)?;
        let scheme = early_scheme.map_or_else(|| read_scheme(&mut fields), Ok)?;
        let Some((name, ..)) = STANDARD_SCHEMES.iter().find(|(_, known, _)| known.as_bytes() == scheme) else {
            return Ok(());
        };
        let payload = Bytes::copy_from_slice(fields.rest());
        let content = match *name {
            names::SCTE35 => Splice::message(payload).map(|(_, content)| content),
            name => Some(MessageContent::new(name, MessageFormat::Binary, payload)),
        };
        let micros = clock_rate.to_micros(i64::try_from(ticks).unwrap_or_default());
        let queue = if version == 0 { &mut self.relative } else { &mut self.messages };
        queue.extend(content.map(|content| StampedMessage { content, micros }));
        Ok(())
    }

    /// Notes the earliest presentation time of a fragment.
    pub(super) fn begin_fragment(&mut self, start_micros: i64) {
        for StampedMessage { content, micros } in self.relative.take() {
            self.messages.push(StampedMessage { content, micros: micros.saturating_add(start_micros) });
        }
    }
}

/// Reads the scheme, and skips its value.
fn read_scheme<'a>(fields: &mut FieldReader<'a>) -> Result<&'a [u8], Mp4Error> {
    let scheme = fields.text()?;
    fields.text()?;
    Ok(scheme)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mp4::{Mp4Demuxer, event_boxes};
    use crate::ts::insert_section;

    #[test]
    fn only_standard_forms_are_read_back() {
        let (_, cue) = Splice::message(insert_section(1, Some(5), Some(30))).unwrap();
        let binary = |name| MessageContent::new(name, MessageFormat::Binary, &b"bytes"[..]);
        let mut demuxer = Mp4Demuxer::new();
        for content in [&cue, &binary("boxes"), &binary(names::KLV), &binary(names::ID3)] {
            event_boxes(content, "{}", 1, 2_000_000).chunks(7).for_each(|bytes| demuxer.push(bytes).unwrap());
        }
        let expected = [cue, binary(names::KLV), binary(names::ID3)];
        assert_eq!(demuxer.take_messages(), expected.map(|content| StampedMessage { content, micros: 2_000_000 }));
    }

    #[test]
    fn version_0_counts_from_its_fragment() {
        let mut reader = EventReader::default();
        let fields = [1_000_u32, 250, 0, 9].map(u32::to_be_bytes).concat();
        reader.read(&[&b"\0\0\0\0https://aomedia.org/emsg/ID3\0\0"[..], &fields, b"tag"].concat()).unwrap();
        reader.begin_fragment(7_000_000);
        let content = MessageContent::new(names::ID3, MessageFormat::Binary, &b"tag"[..]);
        assert_eq!(reader.messages.take(), [StampedMessage { content, micros: 7_250_000 }]);
    }
}
