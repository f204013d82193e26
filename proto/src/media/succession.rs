//! Matches the tracks of a new list to those of an earlier one.

use super::{Track, TrackId, Tracks};

/// How well a track suits an earlier one, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Likeness {
    Unchanged,
    Moved,
    NewParameters,
    NewTags,
    NewCodec,
    SameKind,
}

impl Tracks {
    /// Maps each track to the one in `old` whose place it takes, even if its codec differs. The closest pairs are
    /// matched first, and equally close ones in order. Each old track is matched at most once.
    pub fn predecessors(&self, old: &Self) -> Vec<Option<TrackId>> {
        let mut pairs = Vec::new();
        for new in self {
            pairs.extend(old.iter().filter_map(|known| Some((likeness((self, new), (old, known))?, new.0, known.0))));
        }
        pairs.sort_unstable();
        let mut map = vec![None; self.len()];
        for (_, new, known) in pairs {
            if map[usize::from(new.0)].is_none() && !map.contains(&Some(known)) {
                map[usize::from(new.0)] = Some(known);
            }
        }
        map
    }

    /// Like [`Self::predecessors`], but only for the pairs that `fits` accepts. It gets the new track first.
    pub fn predecessors_if(&self, old: &Self, fits: impl Fn(&Track, &Track) -> bool) -> Vec<Option<TrackId>> {
        let fitting = |((_, new), known): ((TrackId, &Track), Option<TrackId>)| {
            known.filter(|known| old.get(*known).is_some_and(|known| fits(new, known)))
        };
        self.iter().zip(self.predecessors(old)).map(fitting).collect()
    }
}

type ListedTrack<'a> = (&'a Tracks, (TrackId, &'a Track));

fn likeness((list, (id, new)): ListedTrack<'_>, (old_list, (old_id, old)): ListedTrack<'_>) -> Option<Likeness> {
    let has_same_tags = list.tags(id) == old_list.tags(old_id);
    Some(match (new.continues(old), has_same_tags) {
        _ if new.kind() != old.kind() => return None,
        (true, true) if id == old_id => Likeness::Unchanged,
        (true, true) => Likeness::Moved,
        (false, true) if new.has_codec_of(old) => Likeness::NewParameters,
        (true, false) => Likeness::NewTags,
        (false, true) => Likeness::NewCodec,
        (false, false) => Likeness::SameKind,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::{Ac3Config, Codec, Language, OpusConfig, TrackTags};
    use crate::time::ClockRate;

    /// Builds a list from words such as `stereo-eng`.
    fn tracks(names: &str) -> Tracks {
        let tagged = |name: &str| {
            let (name, language) = name.split_once('-').unwrap_or((name, ""));
            let codec = match name {
                "video" => Codec::H264(Default::default()),
                "ac3" => Codec::Ac3(Ac3Config { sample_rate: 48_000, channels: 6 }),
                _ => Codec::Opus(OpusConfig { channels: if name == "mono" { 1 } else { 2 } }),
            };
            let tags = TrackTags { language: Language::named(language), ..TrackTags::default() };
            (Track { codec, clock_rate: ClockRate::VIDEO }, tags)
        };
        Tracks::tagged(names.split(' ').map(tagged)).unwrap()
    }

    #[test]
    fn closest_tracks_are_paired() {
        for (old, new, expected) in [
            ("video stereo", "stereo video stereo", "1 0 -"),
            ("video stereo stereo", "video mono stereo", "0 1 2"),
            ("video stereo-eng stereo-fra", "video stereo-fra", "0 2"),
            ("video stereo-eng", "video stereo-fra mono-eng", "0 - 1"),
            ("video stereo-eng", "video stereo-fra", "0 1"),
            ("video ac3 stereo", "video mono", "0 2"),
            ("video stereo", "ac3", "1"),
        ] {
            let shown = |id: Option<TrackId>| id.map_or("-".to_owned(), |id| id.0.to_string());
            let map: Vec<_> = tracks(new).predecessors(&tracks(old)).into_iter().map(shown).collect();
            assert_eq!(map.join(" "), expected, "{old}: {new}");
        }
    }
}
