//! Splits a frame into NAL units. FLV prefixes each with its length (ISO/IEC 14496-15 section 5.3.3). V380 and other
//! cheap cameras send start codes instead (ITU-T H.264 Annex B), which players cannot decode without conversion.

use super::MessageBody;
use crate::bitstream::nal;
use crate::limits::{UNIT_FRAMES_MAX, UNIT_SLICES_MAX};
use crate::media::PayloadBuilder;

/// How a publisher separates its NAL units.
#[derive(Debug)]
pub(super) struct NalFraming {
    /// Size of the length prefix in bytes.
    pub(super) length_size: u8,
    /// Set after a length-prefixed frame. From then on a bad length means a corrupt frame, never a start code.
    has_lengths: bool,
}

impl NalFraming {
    /// Creates the default framing, with 4-byte length prefixes.
    pub(super) const fn new() -> Self {
        Self { length_size: 4, has_lengths: false }
    }

    /// Appends a frame's NAL units to `builder`. Returns `None` if a length is invalid or there are too many units.
    pub(super) fn split(&mut self, data: MessageBody, builder: &mut PayloadBuilder) -> Option<()> {
        let may_be_start_code = begins_with_start_code(&data);
        if may_be_start_code && !self.has_lengths && !self.fits(data.clone()) {
            return split_byte_stream(&data, builder);
        }
        self.split_lengths(data, builder)?;
        self.has_lengths |= !may_be_start_code;
        Some(())
    }

    fn split_lengths(&self, mut data: MessageBody, builder: &mut PayloadBuilder) -> Option<()> {
        while !data.is_empty() {
            let nal = self.next(&mut data)?;
            if builder.frames() == UNIT_FRAMES_MAX {
                return None;
            }
            nal.slices().iter().for_each(|slice| builder.push_slice(slice.clone()));
            if builder.open_slices() > UNIT_SLICES_MAX {
                return None;
            }
            builder.end_frame();
        }
        Some(())
    }

    /// Whether the frame parses as length-prefixed. `00 00 01 xx` is both a start code and a length of 256 to 511.
    fn fits(&self, mut data: MessageBody) -> bool {
        while !data.is_empty() {
            if self.next(&mut data).is_none() {
                return false;
            }
        }
        true
    }

    fn next(&self, data: &mut MessageBody) -> Option<MessageBody> {
        let length = match self.length_size {
            1 => u32::from(data.byte()?),
            2 => u32::from(u16::from_be_bytes(data.array()?)),
            _ => u32::from_be_bytes(data.array()?),
        };
        data.split_to(length as usize)
    }
}

/// Whether the data begins with an Annex B start code.
pub(super) fn begins_with_start_code(data: &MessageBody) -> bool {
    data.peek::<4>().is_some_and(|head| nal::begins_with_start_code(&head))
}

fn split_byte_stream(data: &MessageBody, builder: &mut PayloadBuilder) -> Option<()> {
    for nal in nal::split_annex_b(&data.to_bytes()) {
        if builder.frames() == UNIT_FRAMES_MAX {
            return None;
        }
        builder.push_frame(nal);
    }
    Some(())
}
