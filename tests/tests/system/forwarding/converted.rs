//! Destinations get audio in a codec that they take.

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::signal::{self, H264, HeardSignal};
use weft_tests::urls::Urls;
use weft_tests::wait;

use super::{forward_key, start_nginx, wait_state};

#[test]
fn g711_by_rtmp_and_aac_by_whip() {
    let (_limit, folder) = (Deadline::seconds(120), tempfile::tempdir().unwrap());
    let ((_nginx, nginx), receiver) = (start_nginx(folder.path()), Server::start());
    let whip = Urls::whip(&receiver, "studio").replace("http://", "whip://");
    let (to_nginx, to_weft) = (forward_key(&[&format!("{nginx}#cam")]), forward_key(&[&whip]));
    let server = Server::with_paths("", &format!("  cam: {{{to_nginx}}}\n  studio: {{{to_weft}}}\n"));
    let publish =
        |audio, path| signal::publish(&format!("{H264} {audio} -f rtsp -rtsp_transport tcp"), 1, &server.rtsp(path));
    // The forward starts without audio, so it must notice the next publisher's.
    let _silent = publish("-an", "cam");
    wait_state(&server, "cam", 0, "forwarding");
    let _publishers = [publish("-c:a pcm_alaw -ar 8000", "cam"), publish("-c:a aac -ar 44100", "studio")];
    wait::until("the conversion", 30, || server.path("cam").filter(|path| path["conversions"][0]["readers"] == 1));
    wait_state(&server, "cam", 0, "forwarding");
    receiver.wait_ready("studio");

    for (url, codec) in [(format!("{nginx}/cam"), "aac"), (receiver.rtsp("studio"), "opus")] {
        let file = folder.path().join("capture.nut");
        assert!(signal::capture(&url, &file).wait(60).success());
        assert_eq!(signal::audio_codec(&file), codec);
        HeardSignal::of(&file).assert_true(&url);
    }
}
