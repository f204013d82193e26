//! Gives the first fragment of a segment a start time for every track.
//!
//! VLC 3 starts a track at zero if that fragment lacks it, and then drops all its samples as late.

use bytes::{Buf, BufMut, Bytes};

use super::fragment::{RunTable, put_traf};

// Offsets in the boxes that `fragment` writes.
const FIRST_TRAF: usize = 24;
const TRACK_NUMBER: usize = 20;
const BASE_TIME: usize = 36;
const DATA_OFFSET: usize = 60;

/// Adds an empty run to the first of these [fragments](super::fragment()) for each track that only later ones have.
/// Returns the new first fragment, or `None` if it needs no change.
pub fn with_all_start_times(fragments: &[Bytes]) -> Option<Bytes> {
    let (first, later) = fragments.split_first()?;
    let mut numbers: Vec<u32> = trafs(first).map(|traf| (&traf[TRACK_NUMBER..]).get_u32()).collect();
    let mut added = Vec::new();
    for traf in later.iter().flat_map(|fragment| trafs(fragment)) {
        let number = (&traf[TRACK_NUMBER..]).get_u32();
        if !numbers.contains(&number) {
            numbers.push(number);
            let base_time = (&traf[BASE_TIME..]).get_u64();
            let offset_at = put_traf(&mut added, &RunTable { number, is_video: false, base_time, rows: Vec::new() });
            (&mut added[offset_at..]).put_u32(first.len() as u32);
        }
    }
    let moof = first_box(first).filter(|_| !added.is_empty())?;
    let mut out = [moof, &added, &first[moof.len()..]].concat();
    let grow = |mut field: &mut [u8]| {
        let value = (&*field).get_u32();
        field.put_u32(value.wrapping_add(added.len() as u32));
    };
    grow(&mut out);
    let mut at = FIRST_TRAF;
    for size in Vec::from_iter(trafs(&out).map(<[u8]>::len)) {
        grow(&mut out[at + DATA_OFFSET..]);
        at += size;
    }
    Some(out.into())
}

fn first_box(bytes: &[u8]) -> Option<&[u8]> {
    bytes.get(..u32::from_be_bytes(*bytes.first_chunk()?) as usize)
}

fn trafs(fragment: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = first_box(fragment).and_then(|moof| moof.get(FIRST_TRAF..)).unwrap_or_default();
    core::iter::from_fn(move || {
        let traf = first_box(rest).filter(|traf| traf.len() >= DATA_OFFSET + 4)?;
        rest = &rest[traf.len()..];
        Some(traf)
    })
}

#[cfg(test)]
mod tests {
    use super::super::fragment::{RunRow, put_head};
    use super::*;

    /// Each run has a track number and a number of samples.
    fn fragment(runs: &[(u32, usize)]) -> Bytes {
        let row = |_| RunRow { duration: 1, size: 1, is_sync: true, composition: 0 };
        let table = |&(number, samples): &(u32, usize)| RunTable {
            number,
            is_video: number == 1,
            base_time: u64::from(number) << 40,
            rows: (0..samples).map(row).collect(),
        };
        let mut out = Vec::new();
        put_head(&mut out, 1, &Vec::from_iter(runs.iter().map(table)), 0);
        out.put_bytes(7, runs.iter().map(|(_, samples)| samples).sum());
        out.into()
    }

    #[test]
    fn late_track_gets_an_empty_run() {
        let (video, both) = (fragment(&[(1, 3)]), fragment(&[(1, 3), (2, 5)]));
        assert_eq!(with_all_start_times(&[both.clone(), video.clone()]), None);
        assert_eq!(with_all_start_times(&[video, both.clone(), both]), Some(fragment(&[(1, 3), (2, 0)])));
    }
}
