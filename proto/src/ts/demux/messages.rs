//! Finds the messages of timed data in a program: SCTE-35 sections and ID3 tags. KLV is a track.

use bytes::Bytes;

use super::clock::ProgramTimeline;
use super::header::TsHeader;
use super::pes::{Continuity, PesAssembler};
use super::section::SectionAssembler;
use crate::id3;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::media::message::names;
use crate::media::{MessageContent, MessageFormat, MessageQueue, StampedMessage};
use crate::time::ClockRate;
use crate::ts::Splice;

/// Assembles the messages of one PID.
#[derive(Debug)]
pub(super) enum MessageDemuxer {
    Scte35(SectionAssembler),
    Id3(TagReader),
}

#[derive(Debug, Default)]
pub(super) struct TagReader {
    pes: PesAssembler,
    /// The beginning of a tag that is longer than one PES packet, and its timestamp.
    tag: Vec<u8>,
    pts: Option<u64>,
}

impl MessageDemuxer {
    pub(super) fn packet(
        &mut self,
        header: &TsHeader,
        payload: &[u8],
        timeline: &ProgramTimeline,
        out: &mut MessageQueue,
    ) {
        if header.scrambled {
            return;
        }
        let mut found = |content: MessageContent, pts: Option<u64>| {
            // Messages are too sparse, and too far from the present, to move the timeline. Before the first frame they
            // have no time.
            let Some(ticks) = timeline.locate(pts) else { return };
            out.push(StampedMessage { content, micros: ClockRate::VIDEO.to_micros(ticks) });
        };
        match self {
            Self::Scte35(sections) => sections.packet(header, payload, |section| {
                if let Some((splice, content)) = Splice::message(Bytes::copy_from_slice(section)) {
                    found(content, splice.pts());
                }
            }),
            Self::Id3(tags) => tags.packet(header, payload, &mut found),
        }
    }

    /// Accepts any continuity counter on the next packet.
    pub(super) const fn forget_counter(&mut self) {
        match self {
            Self::Scte35(sections) => sections.forget_counter(),
            Self::Id3(tags) => tags.pes.forget_counter(),
        }
    }
}

impl TagReader {
    fn packet(&mut self, header: &TsHeader, payload: &[u8], found: &mut impl FnMut(MessageContent, Option<u64>)) {
        match self.pes.accepts(header) {
            // Segmenters restart the counter in each segment, so a segment's only tag looks like a repetition.
            Continuity::Repeated if !header.starts => return,
            Continuity::Repeated | Continuity::Next => {}
            Continuity::Lost => {
                self.pes.abandon();
                self.tag.clear();
            }
        }
        if header.starts {
            self.finish_packet(found);
            self.pes.begin(0);
        }
        self.pes.append(payload);
        // The second bound ends a packet that declares no length.
        if self.pes.is_complete() || self.pes.len() > 2 * MESSAGE_BYTES_MAX {
            self.finish_packet(found);
        }
    }

    fn finish_packet(&mut self, found: &mut impl FnMut(MessageContent, Option<u64>)) {
        if let Some(Ok(packet)) = self.pes.take() {
            if self.tag.is_empty() || packet.times.is_some() {
                self.tag.clear();
                self.pts = packet.times.map(|(pts, _)| pts);
            }
            self.tag.extend_from_slice(packet.body);
        }
        self.pes.clear();
        let is_usable = id3::tag_length(&self.tag).is_some() && self.tag.len() <= MESSAGE_BYTES_MAX;
        if !is_usable {
            self.tag.clear();
        } else if id3::has_tag(&self.tag) {
            found(MessageContent::new(names::ID3, MessageFormat::Binary, core::mem::take(&mut self.tag)), self.pts);
        }
    }
}
