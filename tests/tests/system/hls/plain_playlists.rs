//! The properties of playlists that any player relies on, from the start of a stream to its end.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg::publish_tiny;
use weft_tests::figures::print_figure;
use weft_tests::hls::Playlist;
use weft_tests::http::{BinaryAnswer, fetch};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{assert_timing, tools, wait};

use super::caches::CDN_SECRET;

const SUB_STREAM: &str = "  cam: {renditions: [sub]}\n  sub:\n";

/// Publishes to `path` with a keyframe every `gop_seconds`.
pub(super) fn publish(server: &Server, path: &str, gop_seconds: u32) -> Process {
    let publisher = publish_tiny(&server.rtsp(path), gop_seconds * 10);
    server.wait_ready(path);
    publisher
}

/// Requests a file of the path `cam`, which must exist.
pub(super) fn get(address: SocketAddr, uri: &str) -> String {
    let response = fetch(address, "GET", &format!("/cam/{uri}"), "", 40).expect("a response");
    assert_eq!(response.status, 200, "{uri}: {}", response.text());
    response.text()
}

/// The directives of a reload that waits for the next part.
pub(super) fn next_part(list: &Playlist) -> String {
    format!("_HLS_msn={}&_HLS_part={}", list.sequence + list.segments.len() as u64, list.open.parts.len())
}

fn multivariant(server: &Server) -> String {
    get(server.hls_address(), "index.m3u8?cookieCheck=1")
}

/// The URI of the last variant, with parts.
fn join(server: &Server) -> String {
    multivariant(server).lines().last().expect("a URI").replace("&parts=no", "")
}

fn reload_until(server: &Server, uri: &str, what: &str, is_wanted: impl Fn(&Playlist) -> bool) -> Playlist {
    let reload = || Playlist::parse(&get(server.hls_address(), uri));
    wait::polling(Duration::from_millis(100), what, 80, || Some(reload()).filter(&is_wanted))
}

#[test]
fn discontinuities_count_up_from_zero() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("pathDefaults: {readerHold: 0s}");
    let mut publisher = publish(&server, "cam", 1);
    let uri = join(&server);
    assert_eq!(Playlist::parse(&get(server.hls_address(), &uri)).discontinuities, 0);
    for _ in 0..2 {
        drop(publisher);
        let since = Instant::now();
        let old = reload_until(&server, &uri, "the muxer to end", |_| since.elapsed().as_secs() >= 4);
        let last = old.segments.last().expect("a segment");
        publisher = publish(&server, "cam", 1);
        let new = reload_until(&server, &uri, "a new segment", |list| {
            list.segments.last().is_some_and(|segment| segment.uri != last.uri)
        });
        assert!(new.open.timeline > last.timeline, "{} after {}", new.text, old.text);
    }
}

/// hls.js freezes if the count is one that it has seen, and Shaka Player retries a 503 for a quarter of a minute.
#[test]
fn restart_is_a_discontinuity_for_a_viewer_who_stays() {
    let _limit = Deadline::seconds(90);
    let mut server = Server::start();
    let publisher = publish(&server, "cam", 1);
    let uri = join(&server);
    let old = Playlist::parse(&get(server.hls_address(), &uri));
    drop(publisher);
    server.kill_and_start();
    let _publisher = publish(&server, "cam", 1);
    let new = Playlist::parse(&get(server.hls_address(), &uri));
    assert!((old.open.timeline + 1..1_000).contains(&new.discontinuities), "{} after {}", new.text, old.text);
    let response = fetch(server.hls_address(), "GET", &format!("/cam/{}", old.segments[0].uri), "", 20);
    assert_eq!(response.expect("a response").status, 404);
}

#[test]
fn show_ends_on_all_nodes_after_one_hold() {
    let _limit = Deadline::seconds(90);
    let settings = format!("{CDN_SECRET}\npathDefaults: {{readerHold: 4s}}");
    let setups = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(&settings));
    let cluster = Cluster::timed(Timers::Patient, &setups);
    let publisher = publish_tiny(&cluster.nodes[0].rtsp("cam"), 10);
    cluster.wait_owned("cam");
    let request = |node: usize, uri: &str| {
        let secret = "Authorization: Bearer change-me\r\n";
        fetch(cluster.nodes[node].hls_address(), "GET", &format!("/cam/{uri}"), secret, 20).expect("a response")
    };
    let reload = || [0, 1].map(|node| request(node, "main_stream.m3u8"));
    let has_ended = |response: &BinaryAnswer| response.header("weft-publisher") == Some("gone");
    wait::until("both playlists", 30, || reload().iter().all(|response| response.status == 200).then_some(()));
    drop(publisher);

    let on_owner = wait::until("the end on the owner", 30, || reload().into_iter().take(1).find(has_ended));
    let since = Instant::now();
    let exposed = on_owner.header("access-control-expose-headers").unwrap_or_default();
    assert!(exposed.contains("Weft-Publisher"), "a player in another origin's page cannot see the end: {exposed}");
    let last = Playlist::parse(&on_owner.text()).segments.pop().expect("a segment");
    assert_eq!(request(1, &last.uri).status, 200, "the other node serves the last segment");
    let on_other = wait::until("the end on the other node", 30, || reload().into_iter().skip(1).find(has_ended));
    assert_timing!(since.elapsed().as_secs() < 3, "it took {:?} longer", since.elapsed());
    assert!(on_other.text().contains(&last.uri), "{} beside {}", on_other.text(), on_owner.text());
}

#[test]
fn node_without_viewers_serves_the_last_playlist_too() {
    let _limit = Deadline::seconds(90);
    let settings = format!("{CDN_SECRET}\npathDefaults: {{readerHold: 1s}}");
    let setups = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(&settings));
    let cluster = Cluster::timed(Timers::Patient, &setups);
    let request = |node: usize, uri: &str| {
        let secret = "Authorization: Bearer change-me\r\n";
        fetch(cluster.nodes[node].hls_address(), "GET", &format!("/cam/{uri}"), secret, 20).expect("a response")
    };
    let has_ended = |response: &BinaryAnswer| response.header("weft-publisher") == Some("gone");
    // In the second round, the other node still has the playlist of the first.
    for _ in 0..2 {
        let publisher = publish_tiny(&cluster.nodes[0].rtsp("cam"), 10);
        let last_segment = |response: &BinaryAnswer| Playlist::parse(&response.text()).segments.pop().map(|it| it.uri);
        let live = || Some(request(0, "main_stream.m3u8")).filter(|it| it.status == 200 && !has_ended(it));
        let first = last_segment(&wait::until("the playlist", 30, live));
        wait::until("another segment", 30, || live().filter(|response| last_segment(response) != first));
        drop(publisher);
        let on_owner = wait::until("the end", 30, || Some(request(0, "main_stream.m3u8")).filter(has_ended));

        let on_other = request(1, "main_stream.m3u8");
        assert!(has_ended(&on_other), "{}", on_other.text());
        assert_eq!(on_other.text(), on_owner.text());
        let last = last_segment(&on_owner).expect("a segment");
        let [here, there] = [0, 1].map(|node| request(node, &last));
        assert_eq!((there.status, there.body), (200, here.body));
    }
    assert_eq!(request(1, "index.m3u8").status, 404, "new viewers are refused");
}

#[test]
fn sequence_never_goes_back_after_a_long_partition() {
    let _limit = Deadline::seconds(120);
    let settings = format!("{CDN_SECRET}\nhlsVariant: fmp4\nhlsSegmentCount: 3\npathDefaults: {{readerHold: 60s}}");
    let setups = ["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(&settings));
    let cluster = Cluster::with_real_timers(&setups);
    let playlist = |node: usize| {
        let secret = "Authorization: Bearer change-me\r\n";
        let response = fetch(cluster.nodes[node].hls_address(), "GET", "/cam/main_stream.m3u8", secret, 20).ok()?;
        (response.status == 200).then(|| Playlist::parse(&response.text()))
    };
    let sequence = |node| Some(playlist(node)?.sequence);
    let _first = publish_tiny(&cluster.nodes[0].rtsp("cam"), 10);
    let common = wait::until("both playlists", 30, || sequence(0).and(sequence(1)));
    cluster.nodes[0].cut_off("*");
    // The others have no publisher meanwhile, so their numbers fall behind.
    let mut highest =
        wait::until("many segments", 40, || sequence(1).and(sequence(0)).filter(|own| *own >= common + 10));
    let _second = publish_tiny(&cluster.nodes[1].rtsp("cam"), 10);
    wait::until("the others to go on", 30, || sequence(1).filter(|other| *other > common + 1));
    cluster.nodes[0].heal();
    wait::until("both nodes to list the same segment", 40, || {
        let [own, other] = [playlist(0)?, playlist(1)?];
        assert!(std::mem::replace(&mut highest, own.sequence) <= own.sequence, "back to {}", own.sequence);
        (own.segments.last()?.uri == other.segments.last()?.uri).then_some(())
    });
}

#[test]
fn captions_are_not_ruled_out() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = publish(&server, "cam", 1);
    assert!(!multivariant(&server).contains("CLOSED-CAPTIONS"));
}

/// Separate playlists for video and audio, with parts and tokens, and without delta updates.
#[test]
fn playlists_take_under_60_kilobits() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", SUB_STREAM);
    let _publishers = ["cam", "sub"].map(|path| publish(&server, path, 2));
    let video = join(&server);
    let audio = format!("shared1_stream.m3u8?{}", video.split_once('?').expect("a token").1);
    reload_until(&server, &video, "full playlists", |list| {
        Playlist::parse(&get(server.hls_address(), &audio)).segments.len().min(list.segments.len()) >= 7
    });
    // Each is reloaded ten times in the two seconds of a segment.
    let mut bytes = 0;
    for uri in [&video, &audio].repeat(10) {
        let awaited = next_part(&Playlist::parse(&get(server.hls_address(), uri)));
        let url = format!("http://{}/cam/{uri}&{awaited}", server.hls_address());
        let output = tools::run(Command::new("curl").args([
            "-fsS",
            "--noproxy",
            "*",
            "--compressed",
            "-w",
            "%{size_download}",
            &url,
        ]));
        let (text, size) = output.rsplit_once('\n').expect("a size");
        get(server.hls_address(), &Playlist::parse(text).segments[3].uri);
        bytes += size.parse::<u64>().expect("a size");
    }
    let bits_per_second = bytes * 8 / 2;
    print_figure(&format!("two playlists take {bits_per_second} bit/s"));
    assert!(bits_per_second < 60_000, "{bits_per_second}");
}

#[test]
fn rendition_starts_with_a_keyframe() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths("", SUB_STREAM);
    let _sub = publish(&server, "sub", 10);
    // The sub stream's first keyframe must be older than any segment.
    let received = || server.path("sub").and_then(|path| path["bytesReceived"].as_u64());
    for _ in 0..10 {
        let before = received();
        wait::until("another frame", 20, || (received() > before).then_some(()));
    }
    let _main = publish(&server, "cam", 1);
    let list = Playlist::parse(&get(server.hls_address(), &join(&server)));
    assert!(list.segments[0].uri.contains("_path"), "{}", list.text);
    assert!(list.segments[0].parts.iter().any(|part| part.independent), "{}", list.text);
}

#[test]
fn parts_outlast_a_stopped_rendition() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths("", SUB_STREAM);
    let _main = publish(&server, "cam", 3);
    let sub = publish(&server, "sub", 1);
    let uri = join(&server);
    let old = reload_until(&server, &uri, "a young segment", |list| (1..4).contains(&list.open.parts.len()));
    drop(sub);
    let new = reload_until(&server, &uri, "a gap", |list| list.segments.last().is_some_and(|last| last.gap));
    for part in old.open.parts.iter().filter(|part| !part.gap) {
        get(server.hls_address(), &part.uri);
        assert!(new.text.contains(&part.uri), "{} after {}", new.text, old.text);
    }
}

#[test]
fn segments_outlast_an_idle_rendition() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths("", SUB_STREAM);
    let _publishers = ["cam", "sub"].map(|path| publish(&server, path, 1));
    let list = Playlist::parse(&get(server.hls_address(), &join(&server)));
    server.wait_log(&["HLS muxer stopped"]);
    get(server.hls_address(), &list.segments[0].uri);
}

#[test]
fn playlist_ends_when_the_window_expires() {
    let _limit = Deadline::seconds(150);
    let server = Server::with("pathDefaults: {readerHold: 0s}");
    let publisher = publish(&server, "cam", 1);
    let uri = join(&server);
    let since = Instant::now();
    drop(publisher);
    let list = reload_until(&server, &uri, "the end", |list| list.text.ends_with("#EXT-X-ENDLIST\n"));
    assert!(since.elapsed().as_secs() >= 60, "the publisher might still have returned");
    assert!(!list.text.contains("PRELOAD-HINT"), "{}", list.text);
    assert_eq!(get(server.hls_address(), &format!("{uri}&{}", next_part(&list))), list.text);
    get(server.hls_address(), &list.segments[0].uri);
}
