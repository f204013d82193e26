//! A node completes the segments that it left open when it was killed, and only those.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;

use weft_tests::server::Server;
use weft_tests::wait;

use super::{decode, files, publish};
use crate::hooks::scripts::Notes;

#[test]
fn open_segments_are_completed_after_a_kill() {
    let notes = Notes::new();
    let create = notes.command("create $MTX_PATH", "");
    let complete = notes.command("complete-$MTX_PATH $MTX_SEGMENT_PATH $MTX_SEGMENT_DURATION", "");
    let hooks = format!("runOnRecordSegmentCreate: {create}, runOnRecordSegmentComplete: {complete}");
    let mut server = Server::with_paths(
        &format!("pathDefaults: {{record: yes, {hooks}}}"),
        "  mp4: {recordReadableBy: group}\n  ts: {recordFormat: mpegts}\n",
    );
    let publishers = ["mp4", "ts"].map(|path| publish(&server, path));
    notes.wait("create", 1);
    let [own, ts] = ["mp4", "ts"].map(|path| files(&server.folder().join("recordings").join(path)).remove(0));
    // ffmpeg cannot recognise the tracks of a very short transport stream.
    wait::until("two seconds of MPEG-TS", 30, || (ts.metadata().unwrap().len() > 100_000).then_some(()));
    // An unfinished file that another node may be writing.
    let foreign = own.with_file_name("2099-01-01_00-00-00-000000.mp4");
    let foreign_bytes = fs::read(&own).unwrap();
    fs::File::create(&foreign).unwrap().write_all(&foreign_bytes).unwrap();
    server.kill_and_start();
    drop(publishers);

    for (path, file) in [("mp4", &own), ("ts", &ts)] {
        let note = notes.wait(&format!("complete-{path}"), 0);
        let (name, seconds) = note.split_once(' ').unwrap();
        assert_eq!(server.folder().join(name), *file);
        assert!((seconds.parse::<f64>().unwrap() - decode(file) as f64 / 25.0).abs() < 1.0, "{note}");
    }
    assert!(fs::read(&own).unwrap().rchunks(16).next().unwrap().starts_with(b"\0\0\0\x10mfro"));
    wait::until("no marker", 20, || files(&server.folder().join("data/open-segments")).is_empty().then_some(()));
    assert!(fs::read(&foreign).unwrap() == foreign_bytes);
    // The umask of the test applies to both files.
    let mode = |file: &std::path::Path| file.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&own), mode(&foreign) & 0o640);
}
