//! The playlists and segments of a path with renditions, as a player that chooses for itself sees them.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::{http, wait};

use super::*;

/// An entry of a multivariant playlist.
#[derive(Debug)]
pub(super) struct ListedVariant {
    pub(super) width: u64,
    bandwidth: u64,
    uri: String,
}

fn fetch(node: &Node, uri: &str) -> Option<Vec<u8>> {
    let mut curl = Command::new("curl");
    let output =
        curl.args(["-fsSL", "--noproxy", "*", &format!("http://{}/{PATH}/{uri}", node.hls_address())]).output();
    output.ok().filter(|output| output.status.success()).map(|output| output.stdout)
}

fn text(node: &Node, uri: &str) -> String {
    String::from_utf8(fetch(node, uri).unwrap_or_default()).expect("text")
}

fn after<'a>(text: &'a str, key: &str) -> &'a str {
    text.split_once(key).map_or("", |(_, rest)| rest.split([',', 'x', '\n']).next().unwrap_or(""))
}

fn parse(playlist: &str) -> Vec<ListedVariant> {
    let variant = |entry: &str| ListedVariant {
        width: after(entry, "RESOLUTION=").parse().expect("a width"),
        bandwidth: after(entry, "BANDWIDTH=").parse().expect("a bandwidth"),
        uri: entry.lines().nth(1).expect("a URI").to_owned(),
    };
    playlist.split("#EXT-X-STREAM-INF:").skip(1).map(variant).collect()
}

pub(super) fn variants(node: &Node) -> Vec<ListedVariant> {
    parse(&text(node, "index.m3u8"))
}

/// The URI and duration of each segment that is no gap.
fn segments(node: &Node, uri: &str) -> Vec<(String, f64)> {
    let playlist = text(node, uri).replace("#EXT-X-GAP\n#EXTINF:", "");
    let segment =
        |entry: &str| (entry.lines().nth(1).expect("a URI").to_owned(), after(entry, "").parse().expect("a duration"));
    playlist.split("#EXTINF:").skip(1).map(segment).collect()
}

fn received_bytes(node: &Node, path: &str) -> u64 {
    let metrics = http::get(node.api_address(), &format!("/v3/paths/get/{path}?local=true")).expect("a response");
    metrics.json()["inboundBytes"].as_u64().unwrap_or(0)
}

/// Reads the low variant on the second node, and checks it against the third.
fn assert_low_variant_is_served_alone(cluster: &Cluster) {
    let [near, far] = [&cluster.nodes[1], &cluster.nodes[2]];
    let playlist =
        wait::until("both variants", 30, || Some(text(near, "index.m3u8")).filter(|it| parse(it).len() == 2));
    let [high, low] = &parse(&playlist)[..] else { unreachable!() };
    assert_eq!(([high.width, low.width], playlist.matches("TYPE=AUDIO").count()), ([HIGH, LOW], 1), "{playlist}");
    assert!((2_500_000..3_500_000).contains(&high.bandwidth), "{playlist}");
    let audio = playlist.split("URI=\"").nth(1).and_then(|rest| rest.split('"').next()).expect("an audio playlist");

    let own = wait::until("four segments", 40, || {
        segments(near, audio);
        Some(segments(near, &low.uri)).filter(|all| all.len() >= 4)
    });
    let number = |uri: &str| uri.split("_seg").nth(1).map(str::to_owned);
    for (uri, seconds) in &own[own.len() - 2..] {
        let body = fetch(near, uri).expect("a segment");
        let is_its_audio = |it: &(String, f64)| number(&it.0) == number(uri) && it.1 == *seconds;
        let (sound, _) = wait::until("its audio", 10, || segments(near, audio).into_iter().find(is_its_audio));
        let rate = (body.len() + fetch(near, &sound).expect("audio").len()) as f64 * 8.0 / seconds;
        assert!(rate <= low.bandwidth as f64 * 1.1 && rate > low.bandwidth as f64 / 2.0, "{rate} in {playlist}");
        segments(far, &low.uri);
        assert!(fetch(far, uri) == Some(body), "{uri} differs between nodes");
    }
    let (relayed, published) = (received_bytes(near, PATH), received_bytes(&cluster.nodes[0], PATH));
    assert!(relayed > 0 && relayed < published / 4, "{relayed} of {published} bytes crossed the link");
    assert!(!text(near, &low.uri).contains("#EXT-X-PART"), "players that switch get whole segments");
    let with_parts = |variant: &ListedVariant| variant.uri.replace("&parts=no", "");
    assert!(text(near, &with_parts(low)).contains(&format!("REPORT:URI=\"{}\"", with_parts(high))));
    wait::until("the high variant too", 30, || fetch(near, &segments(near, &high.uri).pop()?.0));
}

#[test]
fn sub_stream_is_a_variant() {
    let _limit = Deadline::seconds(120);
    let cluster = start_cluster(Timers::Patient, &format!("{SUB_STREAM}, readerHold: 0s"), "");
    let [main, _sub] = publish_two_paths(&cluster, [0, 0]);
    assert_low_variant_is_served_alone(&cluster);
    for agent in ["VLC/3.0.21 LibVLC/3.0.21", "AppleCoreMedia/1.0.0"] {
        let target = format!("/{PATH}/index.m3u8?cookieCheck=1");
        let response =
            http::fetch(cluster.nodes[0].hls_address(), "GET", &target, &format!("User-Agent: {agent}\r\n"), 30);
        let listed = parse(&response.expect("a response").text());
        assert!(matches!(&listed[..], [only] if only.width == HIGH), "{agent}: {listed:?}");
    }
    drop(main);
    cluster.wait("the sub stream to stand in", |cluster| {
        matches!(&variants(&cluster.nodes[1])[..], [only] if only.width == LOW && only.uri.contains("rendition=low"))
    });
}

#[test]
fn track_is_a_variant() {
    let _limit = Deadline::seconds(120);
    let cluster = start_cluster(Timers::Patient, LAYERS, "");
    let _publisher = publish(&cluster.nodes[0].rtmp(PATH), &[HIGH_VIDEO, LOW_VIDEO, AUDIO]);
    cluster.wait_owned(PATH);
    assert_low_variant_is_served_alone(&cluster);
}

/// hls.js counts a switch to a playlist's first segment as an error, and may then never choose that variant again.
#[test]
fn variant_without_viewers_starts_before_a_switching_player() {
    let _limit = Deadline::seconds(120);
    let setups = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path(PATH, SUB_STREAM));
    let cluster = Cluster::timed(Timers::Patient, &setups);
    let _publishers = publish_two_paths(&cluster, [0, 0]);
    let numbers = |node: &Node, variant: &ListedVariant| -> Vec<u64> {
        let number = |(uri, _): (String, f64)| uri.split_once("_seg")?.1.split('.').next()?.parse().ok();
        segments(node, &variant.uri).into_iter().filter_map(number).collect()
    };
    // The relay comes first, because it would adopt the window of the owner's muxer.
    for node in cluster.nodes.iter().rev() {
        let listed = wait::until("both variants", 30, || Some(variants(node)).filter(|it| it.len() == 2));
        let [high, low] = listed.first_chunk().expect("two variants");
        let complete = || numbers(node, low).pop();
        let first = wait::until("the low variant", 30, complete);
        // By then, the other node's muxer of the high variant has stopped.
        let open = 1 + wait::until("five more segments", 40, || complete().filter(|last| *last >= first + 5));
        let listed = numbers(node, high);
        let has_all = (open - 4..open).all(|number| listed.contains(&number));
        assert!(has_all, "{} lists {listed:?} during segment {open}", node.name);
    }
}
