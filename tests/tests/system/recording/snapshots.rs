//! Images of recorded footage. The browser's steps are in `tests/browser/pictures.mjs`.

use std::fs;
use std::path::Path;
use std::process::Command;

use weft_proto::recording::RecordingFormat::{Fmp4, Mpegts};
use weft_tests::browser::{finish_script, script};
use weft_tests::deadline::Deadline;
use weft_tests::media::QUIET;
use weft_tests::{http, tools};

use super::footage::{Footage, date, serve};

const H265: &str = "-c:v libx265 -x265-params log-level=none:bframes=0:keyint=25:min-keyint=25";

/// The first frame of a file in shades of grey, at a width of 40.
fn grey(file: &Path) -> Vec<u8> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).arg("-i").arg(file).args("-frames:v 1 -s 40x30 -pix_fmt gray -f rawvideo -".split(' '));
    ffmpeg.output().unwrap().stdout
}

#[test]
fn image_shows_the_keyframe_before_its_time() {
    let (server, playback) = serve("");
    let get = |path: &str, start: &str| {
        http::fetch(playback, "GET", &format!("/snapshot.jpg?path={path}&width=80&start={start}"), "", 20).unwrap()
    };
    for (path, options) in [("h264", ""), ("h265", H265)] {
        let segments = Footage::encoded(7, options).record_as(server.folder(), path, Fmp4);
        let keyframes = Vec::from_iter(segments.iter().map(|segment| grey(segment)));
        for (index, start) in [date(0), date(3).replace('Z', ".9Z"), date(6)].iter().enumerate() {
            let file = server.folder().join("image.jpg");
            let image = get(path, start);
            assert_eq!((image.status, image.header("content-type")), (200, Some("image/jpeg")), "{}", image.text());
            fs::write(&file, image.body).unwrap();
            let shown = grey(&file);
            let distance =
                |frame: &Vec<u8>| frame.iter().zip(&shown).map(|(a, b)| u32::from(a.abs_diff(*b))).sum::<u32>();
            assert_eq!((0..3).min_by_key(|at| distance(&keyframes[*at])), Some(index), "{path} at {start}");
        }
    }
    let footage = Footage::new(2);
    footage.record_as(server.folder(), "ts", Mpegts);
    footage.without_video().record_as(server.folder(), "audio", Fmp4);
    let requests = [("h264", date(30)), ("h264", "now".into()), ("ts", date(0)), ("audio", date(0))];
    assert_eq!(requests.map(|(path, start)| get(path, &start).status), [404, 400, 400, 404]);
}

#[test]
fn browser_shows_unplayable_footage_as_pictures() {
    let _limit = Deadline::seconds(200);
    let (server, _) = serve("recordDeleteAfter: 0s,");
    Footage::encoded(20, H265).record(server.folder());
    let mut command = script("pictures.mjs");
    command.arg(format!("http://{}/console/", server.api_address())).arg(tools::target().join("screenshots"));
    finish_script(command, 180);
}
