//! Tests of clips and their configuration keys. The system tests cover playback.

use weft_config::LoadSource;

use super::clip::Clip;
use super::*;

const PICTURE: &[u8] = include_bytes!("pictures/h264.mp4");

#[test]
fn timestamps_continue_across_repetitions() {
    let clip = Clip::of_mp4(PICTURE).unwrap();
    for index in [0, 24, 25, 26, 25 * 86_400 * 365] {
        let (micros, unit) = clip.loops[0].unit(index);
        assert_eq!((micros, unit.random_access), (index as i64 * 40_000, index % 25 == 0));
    }
}

#[test]
fn damaged_file_does_not_panic() {
    let moov = PICTURE.windows(4).position(|kind| kind == b"moov").unwrap();
    for at in moov..PICTURE.len() {
        assert!(Clip::of_mp4(&PICTURE[..at]).is_err());
        for byte in [0, 0xff] {
            let mut file = PICTURE.to_vec();
            file[at] = byte;
            drop(Clip::of_mp4(&file).map(|clip| clip.loops[0].unit(30)));
        }
    }
}

#[test]
fn invalid_filler_config_is_reported() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (name, keys, expected) in [
        ("a", "", "needs `alwaysAvailableFile`"),
        ("a", "alwaysAvailableTracks: [{codec: MP3}]", "`codec` expects"),
        ("a", "alwaysAvailableTracks: [{codec: G711}]", "`sampleRate` expects"),
        ("a", "alwaysAvailableFile: a, runOnDemand: a", "remove one"),
        ("all_others", "alwaysAvailableFile: a", "many paths"),
        ("a", "alwaysAvailableFile: .", "not a regular file"),
        ("a", &format!("alwaysAvailableFile: {}", file.path().display()), "not a complete MP4 file"),
    ] {
        std::fs::write(&file, format!("paths: {{{name}: {{alwaysAvailable: yes, {keys}}}}}")).unwrap();
        let message = match Config::load(&LoadSource::file(file.path())) {
            Ok(loaded) => unplayable(&loaded.config).remove(0).1,
            Err(errors) => errors.to_string(),
        };
        assert!(message.contains(expected), "{keys}: {message}");
    }
}
