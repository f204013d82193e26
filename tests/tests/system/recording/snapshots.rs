//! Images of recorded footage. The browser's steps are in `tests/browser/pictures.mjs`.

use std::fs;
use std::path::Path;
use std::process::Command;

use weft_base::clock::{from_unix_micros, rfc3339};
use weft_proto::recording::RecordingFormat::{Fmp4, Mpegts};
use weft_proto::time::parse_iso8601;
use weft_tests::browser::{finish_script, script};
use weft_tests::deadline::Deadline;
use weft_tests::media::QUIET;
use weft_tests::{http, tools};

use super::footage::{Footage, date, serve};

const H265: &str = "-c:v libx265 -x265-params log-level=none:bframes=0:keyint=25:min-keyint=25";

/// Shows each frame's number as bars above the moving picture.
const NUMBERED: &str = "-vf geq=lum='if(lt(Y,40),16+219*mod(floor(N/pow(2,floor(X/20))),2),lum(X,Y))':cb=128:cr=128";

/// The first frame of a file in shades of grey, at a width of 40.
fn grey(file: &Path) -> Vec<u8> {
    grey_frames(file).swap_remove(0)
}

fn grey_frames(file: &Path) -> Vec<Vec<u8>> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg
        .args(QUIET)
        .arg("-i")
        .arg(file)
        .args("-fps_mode passthrough -s 40x30 -pix_fmt gray -f rawvideo -".split(' '));
    ffmpeg.output().unwrap().stdout.chunks(40 * 30).map(<[u8]>::to_vec).collect()
}

#[test]
fn long_exact_image_shows_the_very_frame() {
    let (server, playback) = serve("");
    let reordered_h264 = "-preset medium -x264-params b-adapt=0:scenecut=0:slices=2";
    let reordered_h265 =
        "-c:v libx265 -x265-params log-level=none:b-adapt=0:keyint=25:min-keyint=25:scenecut=0:open-gop=0";
    for (path, options) in [("h264", ""), ("h265", H265), ("h264b", reordered_h264), ("h265b", reordered_h265)] {
        let segments = Footage::encoded(5, &format!("{options} {NUMBERED}")).record_as(server.folder(), path, Fmp4);
        let frames = Vec::from_iter(segments.iter().flat_map(|segment| grey_frames(segment)));
        let get = |micros: i64, more: &str| {
            let target = format!("/snapshot.jpg?path={path}&start={}{more}", rfc3339(from_unix_micros(micros)));
            let image = http::fetch(playback, "GET", &target, "", 20).unwrap();
            assert_eq!(image.status, 200, "{target}: {}", image.text());
            (parse_iso8601(image.header("weft-date").unwrap()).unwrap().unix_micros(), image.body)
        };
        let (first_date, _) = get(parse_iso8601(&date(0)).unwrap().unix_micros(), "");
        // These surround a keyframe, and the start of a file.
        for number in [0, 1, 2, 13, 23, 24, 25, 26, 72, 73, 74, 75, 76, 110] {
            let date = first_date + number as i64 * 40_000;
            let (shown_date, image) = get(date + [0, -900, 35_000][number % 3], "&exact=1");
            let file = server.folder().join("image.jpg");
            fs::write(&file, image).unwrap();
            let shown = grey(&file);
            let distance =
                |at: &usize| frames[*at].iter().zip(&shown).map(|(a, b)| u32::from(a.abs_diff(*b))).sum::<u32>();
            assert_eq!(((0..frames.len()).min_by_key(distance), shown_date), (Some(number), date), "{path}");
            assert!(distance(&number) < 2 * 40 * 30, "{path}: frame {number} differs by {}", distance(&number));
        }
    }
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
