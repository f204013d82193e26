//! Reads the samples of MP4 fragments, and finds the stamp among their leading NAL units (ISO/IEC 14496-12 section 8.8).

/// Number of NAL units to search. A delimiter and parameter sets may precede the stamp.
const BEFORE_STAMP: usize = 4;
const SEI: u8 = 6;

/// Calls `each` with every sample's SEI NAL unit and its presentation time in the track's timescale.
pub(crate) fn units(fragment: &[u8], mut each: impl FnMut(&[u8], u32)) {
    samples(fragment, |sample, time| {
        if let Some(sei) = nal_units(sample).take(BEFORE_STAMP).find(|nal| nal[0] & 0x1f == SEI) {
            each(sei, time as u32);
        }
    });
}

/// Calls `each` with every sample and its presentation time in the track's timescale. Returns whether all could be read.
pub fn samples<'a>(fragment: &'a [u8], mut each: impl FnMut(&'a [u8], u64)) -> bool {
    let mut rest = fragment;
    let mut is_complete = true;
    while let Some((kind, content, size)) = first_box(rest) {
        if kind == b"moof" {
            for traf in boxes(content, b"traf") {
                is_complete &= run(rest, traf, &mut each).is_some();
            }
        }
        rest = &rest[size..];
    }
    is_complete && rest.is_empty()
}

/// The NAL units of an H.264 sample, without their lengths, up to the first that is empty or cut short.
pub fn nal_units(mut sample: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = sample.split_first_chunk()?;
        let (nal, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        sample = rest;
        Some(nal).filter(|nal| !nal.is_empty())
    })
}

/// Returns the type, payload and total size of the first box.
fn first_box(bytes: &[u8]) -> Option<(&[u8], &[u8], usize)> {
    let size = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    Some((bytes.get(4..8)?, bytes.get(8..size)?, size))
}

fn boxes<'a>(mut bytes: &'a [u8], kind: &'static [u8]) -> impl Iterator<Item = &'a [u8]> {
    std::iter::from_fn(move || {
        loop {
            let (own, content, size) = first_box(bytes)?;
            bytes = &bytes[size..];
            if own == kind {
                return Some(content);
            }
        }
    })
}

struct FieldReader<'a>(&'a [u8]);

impl FieldReader<'_> {
    fn next(&mut self) -> Option<u32> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_be_bytes(*number))
    }
}

/// Visits the samples of one track. `moof` starts at the box that data offsets are relative to.
fn run<'a>(moof: &'a [u8], traf: &[u8], each: &mut impl FnMut(&'a [u8], u64)) -> Option<()> {
    let time = boxes(traf, b"tfdt").next()?;
    let mut time = match time.first()? {
        1 => u64::from_be_bytes(*time.get(4..)?.first_chunk()?),
        _ => u32::from_be_bytes(*time.get(4..)?.first_chunk()?).into(),
    };
    for trun in boxes(traf, b"trun") {
        let mut numbers = FieldReader(trun);
        let flags = numbers.next()? & 0xff_ffff;
        let count = numbers.next()?;
        // Require an explicit data offset and sample sizes, because the track's defaults are not known here.
        if flags & 0x201 != 0x201 {
            return None;
        }
        let mut at = numbers.next()? as usize;
        if flags & 0x4 != 0 {
            numbers.next()?;
        }
        for _ in 0..count {
            let duration = if flags & 0x100 != 0 { numbers.next()? } else { 0 };
            let size = numbers.next()? as usize;
            if flags & 0x400 != 0 {
                numbers.next()?;
            }
            let offset = if flags & 0x800 != 0 { numbers.next()? } else { 0 };
            each(moof.get(at..at + size)?, time.wrapping_add_signed(offset.cast_signed().into()));
            at += size;
            time = time.wrapping_add(duration.into());
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boxed(kind: &[u8; 4], content: &[u8]) -> Vec<u8> {
        [&(content.len() as u32 + 8).to_be_bytes()[..], kind, content].concat()
    }

    fn words(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_be_bytes()).collect()
    }

    #[test]
    fn finds_sei_in_each_sample() {
        let samples: [&[u8]; 2] = [&[0, 0, 0, 1, 0x67, 0, 0, 0, 2, 6, 5], &[0, 0, 0, 2, 6, 7]];
        // Each sample has a duration, size, flags and composition offset.
        let run = |offset| words(&[0x0100_0f01, 2, offset, 3_600, 11, 0, 7_200, 3_600, 6, 0, 0]);
        let time = boxed(b"tfdt", &[&[1, 0, 0, 0][..], &90_000u64.to_be_bytes()].concat());
        let moof = |offset| boxed(b"moof", &boxed(b"traf", &[time.clone(), boxed(b"trun", &run(offset))].concat()));
        let length = moof(0).len() as u32;
        let whole = [moof(length + 8), boxed(b"mdat", &samples.concat())].concat();
        let mut seen = Vec::new();
        units(&whole, |nal, time| seen.push((nal.to_vec(), time)));
        assert_eq!(seen, [(vec![6, 5], 97_200), (vec![6, 7], 93_600)]);
    }

    #[test]
    fn malformed_fragment_is_ignored() {
        units(b"", |_, _| panic!("unexpected sample"));
        units(&[0, 0, 0, 9, b'm', b'o', b'o', b'f', 1], |_, _| panic!("unexpected sample"));
        units(&[0xff; 64], |_, _| panic!("unexpected sample"));
    }
}
