//! Extracts presentation times and slices from single-track MP4 fragments (ISO/IEC 14496-12 section 8.8).

use weft_chaos::probe::hls::fragment;

/// A sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample<'a> {
    /// The presentation time in the track's timescale.
    pub ticks: u64,
    /// Its first NAL unit that is a slice (ITU-T H.264 section 7.4.1), without its length.
    pub slice: &'a [u8],
}

/// Returns all samples that have a slice, in order. Panics if a fragment is malformed.
pub(super) fn samples(bytes: &[u8]) -> Vec<Sample<'_>> {
    let mut samples = Vec::new();
    let is_complete = fragment::samples(bytes, |sample, ticks| {
        let slice = fragment::nal_units(sample).find(|nal| matches!(nal[0] & 0x1f, 1 | 5));
        samples.extend(slice.map(|slice| Sample { ticks, slice }));
    });
    assert!(is_complete, "a malformed fragment");
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boxed(kind: &[u8; 4], content: &[u8]) -> Vec<u8> {
        [&(content.len() as u32 + 8).to_be_bytes()[..], kind, content].concat()
    }

    #[test]
    fn extracts_times_and_slices() {
        let data: &[u8] = &[0, 0, 0, 1, 0x67, 0, 0, 0, 2, 0x65, 7, 0, 0, 0, 2, 0x41, 8];
        let fragment = |offset: u32| {
            let words = [0x0100_0f01, 2, offset, 3_600, 11, 0, 7_200, 3_600, 6, 0, 0];
            let trun: Vec<u8> = words.iter().flat_map(|word: &u32| word.to_be_bytes()).collect();
            let tfdt = [&[1, 0, 0, 0][..], &90_000u64.to_be_bytes()].concat();
            let traf = [boxed(b"tfhd", &[]), boxed(b"tfdt", &tfdt), boxed(b"trun", &trun)].concat();
            boxed(b"moof", &[boxed(b"mfhd", &[]), boxed(b"traf", &traf)].concat())
        };
        let length = fragment(0).len() as u32;
        let whole = [fragment(length + 8), boxed(b"mdat", data)].concat();
        let expected = [Sample { ticks: 97_200, slice: &[0x65, 7] }, Sample { ticks: 93_600, slice: &[0x41, 8] }];
        assert_eq!(samples(&whole), expected);
    }
}
