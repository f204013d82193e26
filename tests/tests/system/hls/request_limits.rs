//! HLS sessions, CDN access, errors and malformed requests.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::http::{BinaryAnswer, fetch};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, tools, wait};

fn get(server: SocketAddr, path: &str) -> BinaryAnswer {
    fetch(server, "GET", path, "", 20).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the media playlist URI of `cam`, including its session token.
fn join(server: SocketAddr) -> String {
    let multivariant = get(server, "/cam/index.m3u8?cookieCheck=1&token=secret");
    assert_eq!(multivariant.status, 200, "{}", multivariant.text());
    let text = multivariant.text();
    format!("/cam/{}", text.lines().find(|line| !line.starts_with('#')).expect("a URI"))
}

fn live() -> (Server, weft_tests::process::Process) {
    live_with("")
}

fn live_with(more: &str) -> (Server, weft_tests::process::Process) {
    let server = Server::with(more);
    let publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    (server, publisher)
}

#[test]
fn first_viewer_waits_for_a_long_segment() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live_with("hlsSegmentDuration: 15s\n");
    let hls = server.hls_address();
    let playlist = get(hls, &join(hls)).text();
    assert!(playlist.contains("#EXTINF:15."), "{playlist}");
}

#[test]
fn oversized_segments_are_reported() {
    let (server, _publisher) = live_with("hlsSegmentMaxSize: 1K\nhlsAlwaysRemux: yes\n");
    server.wait_log(&["HLS segment is too large", "hlsSegmentMaxSize", "cam"]);
}

#[test]
fn api_lists_and_kicks_sessions() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live();
    let hls = server.hls_address();
    let bare = get(hls, "/cam?muted=0");
    assert_eq!((bare.status, bare.header("location")), (302, Some("./cam/?muted=0")));
    assert!(get(hls, "/cam/").text().contains("<weft-player"));
    let checked = get(hls, "/cam/index.m3u8?token=secret");
    assert_eq!(checked.header("location"), Some("index.m3u8?token=secret&cookieCheck=1"));
    let playlist = join(hls);
    assert_eq!(get(hls, &playlist).status, 200);
    let sessions = server.api("/v3/hlssessions/list").json();
    let session = &sessions["items"][0];
    assert_eq!((session["path"].as_str(), session["query"].as_str()), (Some("cam"), Some("token=secret")));
    let anonymous = get(server.api_address(), "/v3/hlssessions/list").text();
    assert!(anonymous.contains(r#""query":"token=<redacted>""#), "{anonymous}");
    assert!(session["outboundBytes"].as_u64() > Some(500) && session["isCDN"] == false, "{session}");
    let readers = server.path("cam").unwrap()["readers"].clone();
    assert_eq!(readers[0]["type"], "hlsSession");
    assert_eq!(readers[0]["id"], session["id"]);
    let muxer = server.api("/v3/hlsmuxers/get/cam").json();
    assert!(muxer["outboundBytes"].as_u64() > Some(500), "{muxer}");
    // The page ends its session on unload, and reuses the same token after a reload.
    let (_, token) = playlist.split_once('?').unwrap();
    let left = fetch(hls, "DELETE", &format!("/cam/index.m3u8?{token}"), "", 5).unwrap();
    assert_eq!((left.status, &server.api("/v3/hlssessions/list").json()["itemCount"]), (204, &Value::from(0)));
    assert_eq!(get(hls, &playlist).status, 200);
    let kick = format!("/v3/hlssessions/kick/{}", session["id"].as_str().unwrap());
    assert_eq!(fetch(server.api_address(), "POST", &kick, "Content-Length: 0\r\n", 5).unwrap().status, 200);
    assert_eq!(get(hls, &playlist).status, 401, "a kicked viewer stays refused");
    wait::until("the session to be gone", 10, || {
        (server.api("/v3/hlssessions/list").json()["itemCount"] == 0).then_some(())
    });
}

#[test]
fn requests_need_valid_session_token() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live();
    let _other = ffmpeg::publish(&server, "other", 1);
    server.wait_ready("other");
    let hls = server.hls_address();
    let playlist = join(hls);
    let (plain, token) = playlist.split_once('?').unwrap();
    assert_eq!(get(hls, plain).status, 401);
    assert_eq!(get(hls, &format!("{plain}?session=0")).status, 401);
    assert_eq!(get(hls, &format!("{plain}?{}", token.replace("session=", "session=0"))).status, 401);
    assert_eq!(get(hls, &plain.replace("cam", "other")).status, 401);
    assert_eq!(get(hls, &format!("{}?{token}", plain.replace("cam", "other"))).status, 401, "a token is for one path");
    let segment = get(hls, &playlist).text();
    let segment = segment.lines().find(|line| !line.starts_with('#')).unwrap();
    assert_eq!(get(hls, &format!("/cam/{segment}")).status, 200);
    assert_eq!(get(hls, &format!("/cam/{}", segment.split('?').next().unwrap())).status, 401);
}

#[test]
fn cdn_gets_playlists_without_sessions() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live_with("hlsCDNSecret: s3cret");
    let hls = server.hls_address();
    let ask = |path: &str| fetch(hls, "GET", path, "Authorization: Bearer s3cret\r\n", 20).unwrap();
    let multivariant = ask("/cam/index.m3u8");
    assert_eq!(multivariant.status, 200);
    let text = multivariant.text();
    let playlist = text.lines().find(|line| !line.starts_with('#')).unwrap();
    assert_eq!(playlist, "main_stream.m3u8");
    let media = ask("/cam/main_stream.m3u8").text();
    let segment = media.lines().find(|line| !line.starts_with('#')).unwrap();
    let answer = ask(&format!("/cam/{segment}"));
    assert_eq!((answer.status, answer.header("cache-control")), (200, Some("public, max-age=3600")));
    let sessions = server.api("/v3/hlssessions/list").json();
    assert_eq!((&sessions["itemCount"], &sessions["items"][0]["isCDN"]), (&1.into(), &true.into()));
    let wrong = fetch(hls, "GET", "/cam/main_stream.m3u8", "Authorization: Bearer s3creT\r\n", 5).unwrap();
    assert_eq!(wrong.status, 401);
}

#[test]
fn tls_uses_session_cookie_and_http2() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live_with("hlsEncryption: yes");
    let url = server.hls("cam").replace("http:", "https:");
    let jar = server.folder().join("cookies");
    let curl = |url: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-sk", "--http2", "-L", "-i", "--max-time", "20", "-b"]).arg(&jar).arg("-c").arg(&jar).arg(url);
        tools::run(&mut curl)
    };
    let said = curl(&url);
    assert!(said.contains("HTTP/2 302") && said.contains("HTTP/2 200"), "{said}");
    assert!(said.contains("hlsSession=") && said.contains("Partitioned"), "{said}");
    assert!(said.trim_end().ends_with("main_stream.m3u8"), "no session in URIs: {said}");
    let media = curl(&url.replace("index", "main_stream"));
    assert!(media.contains("#EXT-X-TARGETDURATION"), "{media}");
}

#[test]
fn unavailable_content_gets_clear_errors() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live();
    let _vp8 = Ffmpeg.publish_looping(&server, Tcp, "vp8", Media::new(Video::Vp8, Audio::Pcmu));
    server.wait_ready("vp8");
    let hls = server.hls_address();
    assert_eq!(get(hls, "/nobody/index.m3u8?cookieCheck=1").status, 404);
    let unplayable = get(hls, "/vp8/index.m3u8?cookieCheck=1&audio=original");
    assert_eq!(unplayable.status, 400);
    assert!(unplayable.text().contains("VP8, G711"), "{}", unplayable.text());
    for path in ["/", "/favicon.ico", "/cam/nothing.m3u8", "/cam/x_main_seg1.mp4"] {
        assert_eq!(get(hls, path).status, 404, "{path}");
    }
    let playlist = join(hls);
    let token = playlist.split_once('?').unwrap().1;
    let text = get(hls, &playlist).text();
    let id = &text.lines().find(|line| line.contains("_main_seg")).unwrap()[..12];
    // A segment outside this epoch's range is a 404, as is one from before the start. One from an unknown epoch may appear later.
    assert_eq!(get(hls, &format!("/cam/{id}_main_seg99999.mp4?{token}")).status, 404);
    assert_eq!(get(hls, &format!("/cam/00000000000f_main_seg1.mp4?{token}")).status, 404);
    let unknown = get(hls, &format!("/cam/00000000000f_main_seg99999999999.mp4?{token}"));
    assert_eq!((unknown.status, unknown.header("retry-after")), (503, Some("1")));
    let method = fetch(hls, "POST", &playlist, "Content-Length: 0\r\n", 5).unwrap();
    assert_eq!(method.status, 405);
    let ask = "Origin: http://x\r\nAccess-Control-Request-Method: GET\r\n";
    let preflight = fetch(hls, "OPTIONS", &playlist, ask, 5).unwrap();
    assert_eq!((preflight.status, preflight.header("access-control-allow-origin")), (204, Some("*")));
    let head = fetch(hls, "HEAD", &playlist, "", 5).unwrap();
    assert!(head.status == 200 && head.body.is_empty());
}

#[test]
fn malformed_requests_are_rejected() {
    let _limit = Deadline::seconds(60);
    let (mut server, _publisher) = live();
    let hls = server.hls_address();
    let playlist = join(hls);
    for path in [
        "/../../etc/passwd",
        "/cam/../../../etc/passwd",
        "/cam/..%2f..%2fetc/passwd",
        "//etc/passwd/",
        "/cam//index.m3u8",
        "/a%00b/",
    ] {
        assert_eq!(get(hls, path).status, 400, "{path}");
    }
    for query in [
        "_HLS_msn=x",
        "_HLS_msn=-1",
        "_HLS_msn=99999999999999999999",
        "_HLS_msn=18446744073709551615",
        "_HLS_msn=18446744073709551615&_HLS_part=4294967295",
        "_HLS_part=1",
        "_HLS_msn=1&_HLS_part=99999999999",
        "_HLS_skip=MAYBE",
    ] {
        assert_eq!(get(hls, &format!("{playlist}&{query}")).status, 400, "{query}");
    }
    let long = format!("/cam/{}", "x".repeat(40_000));
    assert!(fetch(hls, "GET", &long, "", 5).map_or(431, |answer| answer.status) >= 400);
    assert_eq!(get(hls, &playlist).status, 200);
    server.process.assert_running();
}

#[test]
fn handles_thousand_requests_per_second() {
    const THREADS: usize = 8;
    const REQUESTS: usize = 5_000;
    let _limit = Deadline::seconds(90);
    let (server, _publisher) = live();
    let hls = server.hls_address();
    let playlist = join(hls);
    let before = server.process.processor_time();
    let ask = |_| {
        let asked = Instant::now();
        assert_eq!(get(hls, &playlist).status, 200);
        asked.elapsed()
    };
    let quickest = std::thread::scope(|scope| {
        let asks = || (0..REQUESTS / THREADS).map(ask).min().expect("many");
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(asks)).collect();
        threads.into_iter().map(|thread| thread.join().expect("all are answered")).min().expect("eight")
    });
    // Wall time depends on the machine and the clients, so check the server's CPU time instead. The fastest response
    // shows that the server adds no delay: it must allow a thousand requests per second.
    let worked = server.process.processor_time() - before;
    print_figure(&format!("{REQUESTS} requests took {worked:?} of CPU time; the fastest took {quickest:?}"));
    assert_timing!(worked < Duration::from_secs(5), "{worked:?} for {REQUESTS} requests");
    assert_timing!(quickest < Duration::from_millis(THREADS as u64), "{quickest:?}");
    // The stream continues and memory stays bounded.
    assert!(server.process.memory() < 200 << 20);
    assert_eq!(get(hls, &playlist).status, 200);
}

#[test]
fn segments_count_toward_log_budget() {
    let _limit = Deadline::seconds(90);
    // At 8 Mbit/s the log alone holds 4 s, and seven segments would take 7 MB, or twice that with retained ones.
    let server = Server::with("logBudget: 8MB");
    let mut chaos = Command::new(tools::chaos());
    chaos.args(["load", "--publish", &server.rtsp("cam"), "--readers", "0", "--bitrate", "8M", "--gop", "1s"]);
    chaos.args(["--duration", "60s", "--quiet"]);
    let _publisher = weft_tests::process::Process::start("the publisher", chaos);
    server.wait_ready("cam");
    let playlist = join(server.hls_address());
    let held = |text: &str| {
        let folder = "/cam/";
        let segments = text.lines().filter(|line| line.contains("_seg"));
        segments.map(|line| get(server.hls_address(), &format!("{folder}{line}")).body.len()).sum::<usize>()
    };
    let sequence = |text: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix("#EXT-X-MEDIA-SEQUENCE:"));
        line.and_then(|number| number.parse::<u64>().ok()).expect("a media sequence number")
    };
    let first = sequence(&get(server.hls_address(), &playlist).text());
    wait::until("20 more segments", 40, || {
        let text = get(server.hls_address(), &playlist).text();
        assert!(held(&text) <= 8_000_000, "{text}");
        (sequence(&text) > first + 20).then_some(())
    });
    assert!(!server.process.log().contains("becomes a gap"), "the muxer keeps reading");
}
