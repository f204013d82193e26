//! Chunks of recorded files, and their playlists.

use core::ops::Range;

use super::*;

const SECOND: i64 = 1_000_000;

/// A long segment, so that it has several chunks.
const LONG: RecordingOptions = RecordingOptions { segment_duration: Duration::from_secs(3600), ..OPTIONS };

/// The fragments of a file, with a made-up range for each.
fn fragments(file: &File) -> impl Iterator<Item = (Range<u64>, Vec<Sample>)> {
    (1..).map(|number| number * 1000..number * 1000 + 1000).zip(index(&file.bytes).unwrap().1)
}

fn scan(file: &File, fragment_count: usize) -> (SegmentSummary, ChunkIndex) {
    let (movie, mut chunks) = (index(&file.bytes).unwrap().0, ChunkIndex::default());
    fragments(file)
        .take(fragment_count)
        .for_each(|(range, samples)| chunks.add_fragment(range, &samples, &movie.tracks));
    let (start_micros, duration_micros) = (file.start_micros, file.duration_micros.unwrap());
    (
        SegmentSummary { file: String::new(), start_micros, duration_micros, link: movie.link, tracks_checksum: 0 },
        chunks,
    )
}

fn text(playlist: &RecordedPlaylist) -> String {
    playlist.write(false, Chunk::to_string, |_| Some("map".into()))
}

fn chunks(playlist: &RecordedPlaylist) -> Vec<Chunk> {
    text(playlist).lines().filter_map(Chunk::parse).collect()
}

#[test]
fn each_sample_is_in_one_chunk() {
    for lag_micros in [-2 * SECOND, 0, 700_000] {
        let file = record(LONG, &units(9, lag_micros), |_| tracks()).remove(0);
        let ((summary, scanned), entries) = (scan(&file, usize::MAX), index(&file.bytes).unwrap().0.tracks);
        let mut playlist = RecordedPlaylist::new(0..i64::MAX);
        playlist.add(&summary, &scanned, true);
        let mut offsets = Vec::new();
        for chunk in chunks(&playlist) {
            let own = fragments(&file).filter(|(range, _)| chunk.bytes.contains(&range.start));
            let samples: Vec<_> = own.flat_map(|(range, samples)| chunk.select(&range, samples, &entries)).collect();
            assert!(samples.iter().find(|sample| sample.track == 0).unwrap().is_sync, "{chunk}");
            offsets.extend(samples.iter().map(|sample| sample.offset));
        }
        offsets.sort_unstable();
        assert_eq!(playlist.chunk_count(), 5);
        assert!(fragments(&file).flat_map(|(_, samples)| samples).map(|sample| sample.offset).eq(offsets));
    }
}

#[test]
fn sliding_playlist_keeps_its_entries() {
    let file = record(LONG, &units(9, 0), |_| tracks()).remove(0);
    let (summary, scanned) = scan(&file, usize::MAX);
    let later = SegmentSummary { start_micros: summary.start_micros + 20 * SECOND, ..summary.clone() };
    let slid = |seconds: i64| {
        let mut playlist = RecordedPlaylist::new(0..i64::MAX);
        playlist.slide_to(summary.start_micros + seconds * SECOND);
        for file in [&summary, &later] {
            playlist.begin_run();
            playlist.add(file, &scanned, true);
        }
        playlist
    };
    let all = chunks(&slid(0));
    for (seconds, expired, discontinuities) in [(0, 0, 0), (1, 1, 0), (3, 2, 0), (15, 5, 0), (21, 6, 1)] {
        let playlist = slid(seconds);
        assert_eq!(chunks(&playlist), all[expired..]);
        let text = playlist.write(false, Chunk::to_string, |chunk| Some(chunk.to_string()));
        let numbers = format!("MEDIA-SEQUENCE:{expired}\n#EXT-X-DISCONTINUITY-SEQUENCE:{discontinuities}\n");
        let (head, _) = text.split_once("#EXTINF").unwrap();
        assert!(head.contains(&numbers) && head.contains("DATE-TIME") && !head.contains("EVENT"), "{text}");
        assert!(head.contains(&format!("#EXT-X-MAP:URI=\"{}\"", all[0])), "{text}");
    }
}

#[test]
fn growing_playlist_only_appends() {
    let file = record(LONG, &units(9, 0), |_| tracks()).remove(0);
    let mut before = String::new();
    for count in 11..=file.parts + 1 {
        let ((summary, scanned), mut playlist) = (scan(&file, count), RecordedPlaylist::new(2_500_000..i64::MAX));
        playlist.add(&summary, &scanned, count > file.parts);
        assert!(text(&playlist).starts_with(&before), "{count}");
        before = text(&playlist);
    }
    assert!(before.contains("TIME-OFFSET=0.500,") && before.matches("#EXTINF").count() == 4, "{before}");
}

#[test]
fn long_group_is_cut_and_entered_at_its_keyframe() {
    let mut units = units(45, 0);
    units.iter_mut().filter(|unit| unit.track == TrackId(0)).for_each(|unit| unit.random_access = unit.dts == 0);
    let (summary, scanned) = scan(&record(LONG, &units, |_| tracks())[0], usize::MAX);
    let mut playlist = RecordedPlaylist::new(30 * SECOND..31 * SECOND);
    playlist.add(&summary, &scanned, true);
    assert!(playlist.is_complete() && playlist.chunk_count() == 2, "{}", text(&playlist));
    assert_eq!(playlist.dates().unwrap().start, 0);
}

#[test]
fn later_run_joins_at_the_end_of_the_earlier() {
    let (summary, scanned) = scan(&record(LONG, &units(6, 0), |_| tracks())[0], usize::MAX);
    let mut playlist = RecordedPlaylist::new(0..i64::MAX);
    for start in [0, 3, 20] {
        playlist.begin_run();
        playlist.add(&SegmentSummary { start_micros: start * SECOND, ..summary.clone() }, &scanned, true);
    }
    let starts = chunks(&playlist).into_iter().map(|it| (it.file_micros + it.micros.start) / SECOND);
    assert_eq!(starts.collect::<Vec<_>>(), [0, 2, 4, 5, 7, 20, 22, 24]);
    let times = chunks(&playlist).into_iter().map(|it| (it.shift_micros + it.micros.start) / SECOND);
    assert!(times.eq((10..26).step_by(2)));
    assert_eq!((playlist.gaps().next(), playlist.gaps().count()), (Some(9 * SECOND..20 * SECOND), 1));
    assert_eq!(["#EXT-X-DISCONTINUITY", "#EXT-X-MAP"].map(|tag| text(&playlist).matches(tag).count()), [2, 1]);
}

#[test]
fn transport_timestamps_wrap() {
    let at = |dts| crate::ts::PesStart { dts, is_keyframe: true };
    assert_eq!(at(45_000).micros_after(at((1 << 33) - 45_000)), SECOND);
    assert_eq!(at(0).micros_after(at(90_000)), -SECOND);
}
