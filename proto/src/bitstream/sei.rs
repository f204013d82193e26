//! Finds the user data in the SEI of H.264 and H.265 (ITU-T H.264 section 7.3.2.3.1).

use super::nal::{RbspBytes, sei_number, trimmed};
use super::{h264, h265};
use crate::media::{Codec, Unit};

/// Payload type `user_data_registered_itu_t_t35` (ITU-T H.264 section D.1.6).
const REGISTERED: usize = 4;

/// Payload type `user_data_unregistered` (section D.1.7).
const UNREGISTERED: usize = 5;

/// ATSC's country and provider codes, "GA94", and the type code for caption data.
pub(super) const ATSC_CAPTIONS: [u8; 8] = [0xb5, 0, 0x31, b'G', b'A', b'9', b'4', 3];

/// One item of user data.
pub(super) enum UserData<'a> {
    /// A pair of bytes of CEA-608, with their parity bits. `field` is 0 or 1.
    Line21 { field: usize, pair: [u8; 2] },
    /// A piece of digital captions (CTA-708).
    Digital,
    /// An application's own data.
    Unregistered { uuid: [u8; 16], bytes: &'a [u8] },
}

/// The kinds of user data that a visitor gets. The others are not copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Captions,
    All,
}

/// Visits the user data of a video unit, in order.
pub(super) fn visit_user_data(codec: &Codec, unit: &Unit, wanted: Wanted, mut visit: impl FnMut(UserData<'_>)) {
    for frame in unit.payload.frames() {
        let first = frame.get(0).unwrap_or_default();
        let header_bytes = match codec {
            Codec::H264(_) if h264::nal_type(first) == h264::nal::SEI => 1,
            Codec::H265(_) if matches!(h265::nal_type(first), h265::nal::PREFIX_SEI | h265::nal::SUFFIX_SEI) => 2,
            _ => continue,
        };
        let nal = frame.slices().concat();
        visit_messages(nal.get(header_bytes..).unwrap_or_default(), wanted, &mut visit);
    }
}

/// `body` is an SEI NAL unit without its header.
fn visit_messages(body: &[u8], wanted: Wanted, visit: &mut impl FnMut(UserData<'_>)) {
    let mut bytes = RbspBytes::new(trimmed(body));
    while let (Some(kind), Some(size)) = (sei_number(&mut bytes), sei_number(&mut bytes)) {
        let message = bytes.by_ref().take(size);
        let is_wanted = kind == REGISTERED || kind == UNREGISTERED && wanted == Wanted::All;
        if !is_wanted {
            message.for_each(drop);
            continue;
        }
        let message: Vec<u8> = message.collect();
        if message.len() < size {
            return;
        }
        if kind == REGISTERED {
            visit_captions(&message, visit);
        } else if let Some((uuid, bytes)) = message.split_first_chunk() {
            visit(UserData::Unregistered { uuid: *uuid, bytes });
        }
    }
}

/// Reads `cc_data` (ATSC A/53 part 4, section 6.2.3).
fn visit_captions(message: &[u8], visit: &mut impl FnMut(UserData<'_>)) {
    const VALID: u8 = 4;
    let Some([flags, _, triples @ ..]) = message.strip_prefix(&ATSC_CAPTIONS) else { return };
    let count = usize::from(flags & 0x1f);
    for &[kind, first, second] in triples.as_chunks().0.iter().take(count) {
        if kind & VALID == 0 {
            continue;
        }
        match usize::from(kind & 3) {
            field @ (0 | 1) => visit(UserData::Line21 { field, pair: [first, second] }),
            _ => visit(UserData::Digital),
        }
    }
}
