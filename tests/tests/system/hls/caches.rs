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
    (run_nginx(server, address, &http), address)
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
