//! Finds where to begin reading a closed segment, by its [index](crate::mp4::FragmentIndex).

use super::Movie;
use super::boxes::{FieldReader, children};

/// An audio track has a point about every second. If the last one is older, the track has paused since.
const AUDIO_PAUSE_MICROS: i64 = 2_000_000;

impl Movie {
    /// Returns the offset of a fragment from which all tracks can be played at `micros`. `mfra` is the content of that box.
    /// Returns `None` if the index is not of the form that Weft writes.
    pub fn seek_offset(&self, mfra: &[u8], micros: i64) -> Option<u64> {
        let mut offsets = Vec::new();
        for child in children(mfra) {
            let (kind, content) = child.ok()?;
            if kind != *b"tfra" {
                continue;
            }
            let mut fields = FieldReader::new(b"tfra", content);
            let (version, _) = fields.version().ok()?;
            let track = self.tracks.get((fields.u32().ok()? as usize).checked_sub(1)?)?;
            // ISO/IEC 14496-12 section 8.8.10: each row ends with three numbers of one to four bytes.
            let sizes = fields.u32().ok()? as usize;
            let number_bytes = (sizes >> 4 & 3) + (sizes >> 2 & 3) + (sizes & 3) + 3;
            let wanted = track.rate.from_micros(micros);
            let paused_before = track.rate.from_micros(micros.saturating_sub(AUDIO_PAUSE_MICROS));
            let mut chosen = None;
            for _ in 0..fields.u32().ok()? {
                let pts = fields.number(version).ok()?.cast_signed();
                let offset = fields.number(version).ok()?;
                fields.skip(number_bytes).ok()?;
                if pts > wanted {
                    // Video may begin with a keyframe that has no point, because it is shown before time zero.
                    chosen = chosen.or(Some(if track.is_video { 0 } else { offset }));
                    break;
                }
                chosen = (track.is_video || pts >= paused_before).then_some(offset);
            }
            offsets.extend(chosen);
        }
        offsets.into_iter().min()
    }
}
