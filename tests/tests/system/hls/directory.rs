//! `hlsDirectory` holds a playable copy of each muxer's files, for as long as they are needed.

use weft_tests::clients::{Client, Transport, contents};
use weft_tests::compare::{Tolerance, compare};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::wait;

#[test]
fn folder_is_playable_and_cleared() {
    let (_limit, media) = (Deadline::seconds(90), Media::new(Video::H264, Audio::Aac));
    let node = Server::with("hlsDirectory: mirror\nhlsAlwaysRemux: yes\npathDefaults: {readerHold: 0s}");
    let folder = node.folder().join("mirror/live/cam");
    std::fs::create_dir_all(&folder).unwrap();
    let [stale, foreign] = ["000000000001_main_seg1.mp4", "notes.txt"].map(|name| folder.join(name));
    [&stale, &foreign].into_iter().for_each(|file| std::fs::write(file, "x").unwrap());
    let publisher = Client::Ffmpeg.publish(&node, Transport::Rtmp, "live/cam", media);
    // A finished copy lets ffmpeg read to the end.
    let copy = node.folder().join("copy");
    wait::until("four segments", 30, || {
        let playlist = std::fs::read_to_string(folder.join("main_stream.m3u8")).ok()?;
        (playlist.matches("#EXTINF").count() >= 4).then_some(())
    });
    assert!(!stale.exists());
    std::fs::create_dir(&copy).unwrap();
    for is_playlist in [true, false] {
        let files = crate::recording::files(&folder).into_iter();
        for file in files.filter(|file| file.extension().is_some_and(|end| (end == "m3u8") == is_playlist)) {
            let end = if file.to_string_lossy().ends_with("_stream.m3u8") { &b"#EXT-X-ENDLIST\n"[..] } else { b"" };
            std::fs::write(copy.join(file.file_name().unwrap()), [&std::fs::read(&file).unwrap(), end].concat())
                .unwrap();
        }
    }
    let within = Tolerance { track: 2_000, offset: 2_000 };
    compare(media, &contents(&media.nut()), &contents(&copy.join("index.m3u8")), within).unwrap();
    drop(publisher);
    wait::until("the files to be removed", 30, || {
        (crate::recording::files(&folder) == [foreign.as_path()]).then_some(())
    });
}
