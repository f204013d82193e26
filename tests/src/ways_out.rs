//! Reads paths over several protocols and compares each result with the original.

use crate::clients::Client::{self, Ffmpeg, Ffmpeg9, GStreamer};
use crate::clients::{Transport, contents};
use crate::compare::{Tolerance, compare};
use crate::media::{Audio, Media};
use crate::server::Server;

/// A reader, and its transport; `None` is HLS.
pub type WayOut = (Client, Option<Transport>);

/// Seconds that each reader records.
const SECONDS: u32 = 3;

/// Whether `WEFT_ALL_WAYS` asks for the whole matrix, which takes minutes.
pub fn is_exhaustive() -> bool {
    std::env::var_os("WEFT_ALL_WAYS").is_some()
}

/// Waits for the sender reports of an RTP stream, because the first ones may shift a track's timestamps.
pub fn wait_synchronized(node: &Server, path: &str) {
    node.wait_log(&["tracks synchronized by RTCP sender reports", &format!("path={path} ")]);
}

/// Compares paths with the configured readers. In an exhaustive run, a second node also reads Opus streams by WHEP.
pub fn assert_readable(node: &Server, media: Media, paths: &[(&str, i64)]) {
    let whep =
        |(path, _): &(&str, i64)| format!("  {path}: {{source: 'whep://{}/{path}/whep'}}\n", node.webrtc_address());
    std::thread::scope(|scope| {
        if is_exhaustive() && media.audio == Audio::Opus {
            scope.spawn(|| {
                paths.iter().for_each(|(path, _)| node.wait_ready(path));
                let second = Server::with_paths("", &paths.iter().map(whep).collect::<String>());
                assert_unaltered(&second, media, paths, &[(Ffmpeg9, Some(Transport::Tcp))]);
            });
        }
        assert_unaltered(node, media, paths, &configured());
    });
}

/// The default reader, or in an exhaustive run one for each protocol.
fn configured() -> Vec<WayOut> {
    let mut ways = vec![(Ffmpeg, Some(Transport::Tcp))];
    if is_exhaustive() {
        // GStreamer's RTMP client refuses a URL whose path has only one segment.
        ways.extend([(GStreamer, Some(Transport::Udp)), (Ffmpeg9, Some(Transport::Rtmp)), (Ffmpeg9, None)]);
    }
    ways
}

/// Reads each path with each reader at once. `offset` is the error between a path's tracks that its publisher may cause,
/// in microseconds.
#[expect(clippy::print_stdout, reason = "figures are for people")]
pub fn assert_unaltered(node: &Server, media: Media, paths: &[(&str, i64)], ways: &[WayOut]) {
    paths.iter().for_each(|(path, _)| node.wait_ready(path));
    let original = contents(&media.nut());
    let start = |path, (client, way): WayOut| match way {
        Some(way) => client.capture(node, way, path, media),
        None => client.capture_hls(node, path),
    };
    let pairs = paths.iter().flat_map(|(path, offset)| ways.iter().map(move |way| (*path, *offset, *way)));
    let captures: Vec<_> = pairs.map(|(path, offset, way)| (path, offset, way, start(path, way))).collect();
    let mut differences = Vec::new();
    for (path, offset, way, capture) in captures {
        // RTMP and GStreamer's input file have millisecond timestamps.
        let within = Tolerance { track: 2_500, offset: offset + 5_000 };
        match compare(media, &original, &capture.finish(SECONDS), within) {
            Ok(equal) => println!("{media} {path} {way:?}: {equal:?}"),
            Err(difference) => differences.push(format!("{path} {way:?}: {difference}")),
        }
    }
    assert!(differences.is_empty(), "{}\nthe node said:\n{}", differences.join("\n"), node.process.log());
}
