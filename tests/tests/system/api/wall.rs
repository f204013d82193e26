//! The live wall and `<weft-player>` in Chromium. The steps are in `tests/browser/wall.mjs`.

use std::process::Command;

use weft_tests::browser::{finish_script, script};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, QUIET, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{signal, tools};

use crate::auth::nginx_proxy::start_nginx;

const USERS: &str = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read, path: '~^(shop/|jpeg|reordered|vp8|h265|mute|absent)'}]}
  - {user: any, permissions: [{action: publish}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
";

/// As in docs/operate/console.md.
const WEBSOCKETS: &str =
    "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;";

#[test]
fn wall_and_player_work_in_browser() {
    let _limit = Deadline::seconds(400);
    let server = Server::with_paths(USERS, "  shop/cam1: {renditions: [small]}\n");
    let names: Vec<String> = (1..=16).map(|number| format!("shop/cam{number}")).collect();
    let mut publishers =
        vec![publish(&server, "320x180", &names), publish(&server, "160x90", &["small".into(), "secret".into()])];
    publishers.push(signal::publish(crate::hls::http_streams::M_JPEG, 1, &server.rtsp("jpeg")));
    for (path, video) in [("reordered", Video::H264Reordered), ("vp8", Video::Vp8)] {
        publishers.push(Ffmpeg9.publish_looping(&server, Tcp, path, Media::new(video, Audio::Opus)));
    }
    publishers.push(signal::publish(
        "-c:v libx265 -preset ultrafast -r 5 -g 5 -an -f rtsp -rtsp_transport tcp",
        1,
        &server.rtsp("h265"),
    ));
    publishers.push(signal::publish(
        "-c:v libx264 -preset ultrafast -tune zerolatency -g 25 -c:a aac -af atrim=end=2 -f rtsp -rtsp_transport tcp",
        1,
        &server.rtsp("mute"),
    ));
    ["shop/cam16", "secret", "jpeg", "reordered", "vp8", "h265", "mute"]
        .iter()
        .for_each(|path| server.wait_ready(path));
    let (_nginx, proxy) = start_nginx(&server, server.api_address(), WEBSOCKETS);

    let mut command = script("wall.mjs");
    command.args([format!("http://{proxy}/api/console/"), format!("http://{}", server.hls_address())]);
    command.arg(tools::target().join("screenshots"));
    finish_script(command, 360);
}

/// Encodes once for all paths.
fn publish(server: &Server, size: &str, paths: &[String]) -> Process {
    let outputs: Vec<_> =
        paths.iter().map(|path| format!("[f=rtsp:rtsp_transport=tcp]{}", server.rtsp(path))).collect();
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(["-re", "-f", "lavfi", "-i", &format!("testsrc2=size={size}:rate=10")]);
    ffmpeg
        .args("-map 0 -c:v libx264 -preset ultrafast -tune zerolatency -g 10 -flags +global_header -f tee".split(' '));
    ffmpeg.arg(outputs.join("|"));
    Process::start("ffmpeg", ffmpeg)
}
