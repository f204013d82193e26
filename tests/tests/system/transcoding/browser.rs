//! Debian's Chromium, which has no H.265, plays what it cannot decode, from another node than the publisher's.

use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::figures::print_figure;
use weft_tests::signal;

use super::*;

/// A still picture of the size of the browser's window.
const BARS: &str = "smptebars=size=640x480:rate=25";

/// Chromium ignores an incomplete description.
const COLOURS: &str = "-colorspace smpte170m -color_primaries smpte170m -color_trc smpte170m";

const RTSP: &str = "-f rtsp -rtsp_transport tcp";

fn start_cluster() -> Cluster {
    let setup = |name| Setup::new(name).with_all_protocols().with(SOFTWARE).with_path(PATH, "transcode: [h264]");
    Cluster::with(&["a", "b"].map(setup))
}

/// The PSNR in dB of a picture against the first frame of a video, without the edges where a page has its controls.
fn psnr(picture: &Path, video: &Path) -> f64 {
    let prepare = "trim=end_frame=1,setpts=0,scale=out_range=pc,format=gray,crop=600:300:20:60";
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).arg("-i").arg(picture).arg("-i").arg(video).arg("-lavfi");
    ffmpeg.arg(format!("[0:v]{prepare}[a];[1:v]{prepare}[b];[a][b]psnr=stats_file=-")).args(["-an", "-f", "null", "-"]);
    let statistics = tools::run(&mut ffmpeg);
    let value = statistics.split_whitespace().find_map(|field| field.strip_prefix("psnr_y:")?.parse().ok());
    value.unwrap_or_else(|| panic!("no PSNR in {statistics}"))
}

fn assert_plays_over_whep(name: &str, codec: &str) {
    let _limit = Deadline::seconds(180);
    let (cluster, file) = (start_cluster(), media(BARS, &format!("{codec} {COLOURS}")));
    let _publisher = publish(&file, &cluster.nodes[0].rtsp(PATH));
    cluster.wait_readable(PATH);
    let page = format!("{}/{PATH}/?muted=false&controls=false", cluster.nodes[1].webrtc());
    let viewer = Browser::open_webrtc(Role::Read, &page, &screenshot(&format!("transcoded-{name}")));
    let state = viewer.wait_for("video and audio", 60, |it| number(it, "shown") > 75.0 && number(it, "sounds") > 50.0);
    assert!(state["video"] == "video/H264" && state["width"] == 640, "{state}");
    assert_eq!(cluster.nodes.iter().map(|node| processes(node.running()).len()).sum::<usize>(), 1);
    let psnr = psnr(viewer.screenshot(), &file);
    print_figure(&format!("{name}: PSNR {psnr} dB"));
    assert!(psnr > 30.0, "{psnr} dB");
}

#[test]
fn h265_over_whep() {
    assert_plays_over_whep("h265", H265);
}

#[test]
fn m_jpeg_over_whep() {
    assert_plays_over_whep("m-jpeg", M_JPEG);
}

#[test]
fn b_frames_over_whep() {
    assert_plays_over_whep("b-frames", B_FRAMES);
}

#[test]
fn b_frames_in_mid_session_cause_a_switch() {
    let _limit = Deadline::seconds(180);
    let reordered = media(PATTERN, B_FRAMES);
    let (server, _first) = serve(SOFTWARE, "transcode: [h264]", &media(PATTERN, H264));
    let viewer =
        Browser::open_webrtc(Role::Read, &format!("{}/{PATH}/", server.webrtc()), &screenshot("late-b-frames"));
    viewer.wait_for("video", 60, |state| number(state, "shown") > 10.0);
    let session = server.webrtc_sessions()[0]["id"].clone();
    let _second = publish(&reordered, &server.rtsp(PATH));
    server.wait_log(&["reader changed its rendition", session.as_str().expect("an id")]);
    let shown = number(&viewer.wait_for("its state", 10, |_| true), "shown");
    viewer.wait_for("more video", 60, |state| number(state, "shown") > shown + 75.0);
    assert_eq!(server.webrtc_sessions()[0]["id"], session);
}

#[test]
fn h265_over_hls() {
    let _limit = Deadline::seconds(180);
    let cluster = start_cluster();
    let _publisher = publish(&media(BARS, H265), &cluster.nodes[0].rtsp(PATH));
    cluster.wait_readable(PATH);
    let (other, picture) = (&cluster.nodes[1], screenshot("transcoded-hls"));
    let page = Browser::open(&format!("http://{}/{PATH}/", other.hls_address()), &picture);
    page.wait_for("the built-in player", 60, |state| number(state, "frames") > 75.0);
    drop(page);
    let players = Browser::for_players(&[("hls-js", other.hls(PATH)), ("shaka", other.hls(PATH))], &picture);
    players.open_players();
    let plays = |state: &Value, name: &str| number(&state["players"][name], "frames") > 75.0;
    players.wait_for("hls.js and Shaka Player", 60, |state| plays(state, "hls-js") && plays(state, "shaka"));
}

#[test]
#[ignore = "needs PulseAudio and an idle machine"]
fn flashes_stay_with_their_clicks() {
    let _limit = Deadline::seconds(400);
    let cluster = start_cluster();
    for codec in [H265, M_JPEG, B_FRAMES] {
        let options = format!("-pix_fmt yuv420p {codec} -c:a libopus -ar 48000 {RTSP}");
        let _publisher = signal::publish(&options, 1, &cluster.nodes[0].rtsp(PATH));
        cluster.wait_readable(PATH);
        let page = format!("{}/{PATH}/?muted=false", cluster.nodes[1].webrtc());
        let offset = crate::audio::median_offset(codec, &Browser::open_webrtc(Role::Sync, &page, &screenshot("sync")));
        assert!(offset.abs() <= 60, "{codec}: {offset} ms");
    }
}
