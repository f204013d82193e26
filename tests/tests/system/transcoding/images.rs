//! The shape and color of outputs, and of the snapshots that ffmpeg makes.

use super::*;

fn snapshot_url(server: &Server, query: &str) -> String {
    format!("http://{}/{PATH}/snapshot.jpg{query}", server.hls_address())
}

#[test]
fn snapshot_of_h264_that_the_own_decoder_declines() {
    let _limit = Deadline::seconds(90);
    for options in ["-flags +ildct+ilme", "-pix_fmt yuv422p10le"] {
        let (server, _publisher) = serve(SOFTWARE, "transcode: [h264]", &media(PATTERN, &format!("{H264} {options}")));
        assert_eq!(video_of(&snapshot_url(&server, "")), "mjpeg,320,240", "{options}");
    }
}

#[test]
fn wide_pixels_become_square() {
    let _limit = Deadline::seconds(90);
    let (server, _publisher) = serve(SOFTWARE, "transcode: [120p]", &media(&format!("{PATTERN},setsar=3/2"), H264));
    assert_eq!(video_of(&(server.rtsp(PATH) + "?rendition=120p")), "h264,240,120");
    let still = http::fetch(server.hls_address(), "GET", &format!("/{PATH}/snapshot.mp4"), "", 30).expect("a response");
    assert!(still.text().contains("pasp\0\0\0\x03\0\0\0\x02"));
}

#[test]
fn untagged_hd_keeps_its_colors() {
    let _limit = Deadline::seconds(90);
    let green = "color=0x00be00:size=1280x720:rate=5,format=rgb24,scale=out_color_matrix=bt709,format=yuv420p,setparams=colorspace=unknown";
    for (options, query) in [("-g 5", "?rendition=144p"), ("-g 5 -pix_fmt yuv422p10le", "")] {
        let (server, _publisher) = serve(SOFTWARE, "transcode: [144p]", &media(green, &format!("{H264} {options}")));
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(QUIET).args(["-i", &snapshot_url(&server, query)]);
        let pixels = ffmpeg.args("-s 2x2 -pix_fmt rgb24 -f rawvideo -".split(' ')).output().expect("ffmpeg").stdout;
        assert!(pixels[1].abs_diff(0xbe) < 8, "{options}: {pixels:?}");
    }
}
