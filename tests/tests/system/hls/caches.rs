//! HLS through a caching nginx with the configuration of the manual, and the headers that any cache needs.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use std::{fs, thread};

use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::hls::Playlist;
use weft_tests::http::{BinaryAnswer, fetch};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{ports, rust_files, wait};

use super::plain_playlists::{get, next_part, publish};
use crate::auth::nginx_proxy::run_nginx;

/// The setting that admits [`start_cache`].
pub(super) const CDN_SECRET: &str = "hlsCDNSecret: change-me";

const VIEWERS: u32 = 100;
const WATCH_TIME: Duration = Duration::from_secs(10);

/// Starts nginx, which logs the cache status of each request to `cache.log`.
pub(super) fn start_cache(server: &Server) -> (Process, SocketAddr) {
    let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let page = fs::read_to_string(rust_files::root().join("docs/watch/cdn.md")).expect("the page");
    let recipe = page.split("```").find_map(|block| block.strip_prefix("nginx")).expect("a configuration");
    let recipe = recipe
        .replace("listen 80", &format!("listen {address}"))
        .replace("127.0.0.1:8888", &server.hls_address().to_string())
        .replace("/var/cache/weft-hls", "cache");
    let http = format!("log_format status $upstream_cache_status; access_log cache.log status; {recipe}");
    (run_nginx(server.folder(), address, &http), address)
}

fn get_as_cdn(server: &Server, uri: &str) -> BinaryAnswer {
    let secret = "Authorization: Bearer change-me\r\n";
    let response = fetch(server.hls_address(), "GET", &format!("/cam/{uri}"), secret, 20).expect("a response");
    assert_eq!(response.status, 200, "{uri}");
    response
}

#[test]
fn only_satisfied_reloads_are_cached() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(CDN_SECRET);
    let publisher = publish(&server, "cam", 1);
    let reload = |has_grown: bool| {
        let awaited = next_part(&Playlist::parse(&get_as_cdn(&server, "main_stream.m3u8").text()));
        let response = get_as_cdn(&server, &format!("main_stream.m3u8?{awaited}"));
        let is_new = next_part(&Playlist::parse(&response.text())) != awaited;
        (is_new == has_grown).then_some(response)
    };
    assert_eq!(wait::until("a new part", 20, || reload(true)).header("cache-control"), Some("public, max-age=6"));
    drop(publisher);
    assert_eq!(wait::until("a stall", 20, || reload(false)).header("cache-control"), Some("no-cache"));
}

#[test]
fn cache_keeps_origins_and_encodings_apart() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(&format!("{CDN_SECRET}\nhlsAllowOrigins: ['https://a.example']"));
    let _publisher = publish(&server, "cam", 1);
    let (_nginx, cache) = start_cache(&server);
    let list = Playlist::parse(&get(cache, "main_stream.m3u8"));
    let reload = format!("main_stream.m3u8?_HLS_msn={}", list.sequence);
    for (uri, line, expected) in [
        (&list.segments[0].uri, "Origin: https://a.example\r\n", "access-control-allow-origin"),
        (&reload, "Origin: https://a.example\r\n", "access-control-allow-origin"),
        (&reload, "Accept-Encoding: gzip\r\n", "content-encoding"),
    ] {
        for headers in ["", line, ""] {
            let response = fetch(cache, "GET", &format!("/cam/{uri}"), headers, 20).expect("a response");
            assert_eq!(response.header(expected).is_some(), headers == line, "{uri}: {}", response.head);
        }
    }
}

#[test]
fn cache_forwards_only_the_live_stream_of_its_path() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(CDN_SECRET);
    let _publishers = ["cam", "cam/backstage"].map(|path| publish(&server, path, 1));
    let (_nginx, cache) = start_cache(&server);
    get(cache, "index.m3u8");
    for uri in ["backstage/index.m3u8", "backstage/main_stream.m3u8", "~playback/list", "snapshot.jpg", "stream.mp4"] {
        assert_eq!(fetch(cache, "HEAD", &format!("/cam/{uri}"), "", 20).expect("a response").status, 404, "{uri}");
    }
}

#[test]
fn address_of_a_cdn_grants_nothing() {
    let _limit = Deadline::seconds(60);
    let users = "authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: api}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: read}]}";
    let server = Server::with(&format!("{CDN_SECRET}\n{users}"));
    let _publisher = publish(&server, "cam", 1);
    let status =
        |headers| fetch(server.hls_address(), "HEAD", "/cam/stream.mp4", headers, 20).expect("a response").status;
    assert_eq!(["", "Authorization: Bearer change-me\r\n"].map(status), [200, 401]);
}

#[test]
fn viewers_of_a_trusted_cdn_are_one_reader() {
    let _limit = Deadline::seconds(60);
    let server =
        Server::with(&format!("{CDN_SECRET}\nhlsTrustedProxies: [127.0.0.1]\npathDefaults: {{maxReaders: 1}}"));
    let _publisher = publish(&server, "cam", 1);
    for viewer in 1..=3 {
        let headers = format!("Authorization: Bearer change-me\r\nX-Forwarded-For: 192.0.2.{viewer}\r\n");
        let response = fetch(server.hls_address(), "GET", "/cam/index.m3u8", &headers, 20).expect("a response");
        assert_eq!(response.status, 200, "viewer {viewer}: {}", response.text());
    }
}

/// Follows the playlist as a player does, and loads each new part or segment.
fn watch(cache: SocketAddr) {
    let uri = get(cache, "index.m3u8").lines().last().expect("a URI").to_owned();
    let mut list = Playlist::parse(&get(cache, &uri));
    let mut known: HashSet<String> = media_uris(&list).into_iter().collect();
    let at_start = known.len();
    let since = Instant::now();
    while since.elapsed() < WATCH_TIME {
        list = Playlist::parse(&if list.part_target.is_some() {
            get(cache, &format!("{uri}?{}", next_part(&list)))
        } else {
            // This is the load of a player: it cannot block, and so polls once in a target duration.
            thread::sleep(Duration::from_secs(list.target));
            get(cache, &uri)
        });
        for file in media_uris(&list).into_iter().filter(|file| known.insert(file.clone())) {
            get(cache, &file);
        }
    }
    assert!(known.len() >= at_start + 3, "the playlist has stalled: {}", list.text);
}

fn media_uris(list: &Playlist) -> Vec<String> {
    if list.part_target.is_none() {
        return list.segments.iter().map(|segment| segment.uri.clone()).collect();
    }
    let segments = list.segments.iter().chain([&list.open]);
    segments.flat_map(|segment| &segment.parts).map(|part| part.uri.clone()).collect()
}

fn assert_viewers_hit_the_cache(variant: &str) {
    let _limit = Deadline::seconds(90);
    let server = Server::with(&format!("{CDN_SECRET}\nhlsVariant: {variant}"));
    let _publisher = publish(&server, "cam", 2);
    let (_nginx, cache) = start_cache(&server);
    get(cache, "index.m3u8");
    thread::scope(|scope| {
        // The viewers' reloads are spread over a segment.
        for _ in 0..VIEWERS {
            scope.spawn(|| watch(cache));
            thread::sleep(Duration::from_secs(2) / VIEWERS);
        }
    });
    let log = fs::read_to_string(server.folder().join("cache.log")).expect("the log");
    let hits = log.matches("HIT").count();
    let requests = log.lines().count();
    print_figure(&format!("{variant}: {hits} hits in {requests} requests"));
    assert!(hits * 100 >= requests * 95, "{hits} hits in {requests} requests");
}

#[test]
fn hundred_viewers_with_low_latency() {
    assert_viewers_hit_the_cache("lowLatency");
}

#[test]
fn hundred_viewers_with_fmp4() {
    assert_viewers_hit_the_cache("fmp4");
}

#[test]
fn hundred_viewers_with_mpegts() {
    assert_viewers_hit_the_cache("mpegts");
}
