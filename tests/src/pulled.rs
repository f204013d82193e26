//! Compares pulled paths with their source media.

use crate::clients::Client::{Ffmpeg, Ffmpeg9};
use crate::clients::Transport::Tcp;
use crate::clients::contents;
use crate::compare::{Tolerance, compare};
use crate::media::{Media, Video};
use crate::server::Server;

/// The timestamp error that RTSP itself may introduce.
pub const WITHIN: Tolerance = Tolerance { track: 1_000, offset: 1_000 };

/// Seconds that each reader records.
const SECONDS: u32 = 5;

/// Waits for these paths, reads them concurrently, and asserts that each matches `media` within its tolerance.
pub fn assert_unaltered(node: &Server, media: Media, paths: &[(&str, Tolerance)]) {
    paths.iter().for_each(|(path, _)| node.wait_ready(path));
    let original = contents(&media.nut());
    // Before version 7 ffmpeg does not read AV1 over RTSP.
    let client = if media.video == Video::Av1 { Ffmpeg9 } else { Ffmpeg };
    let captures = paths.iter().map(|(path, within)| (path, within, client.capture(node, Tcp, path, media)));
    let captures: Vec<_> = captures.collect();
    let differences: Vec<String> = captures
        .into_iter()
        .filter_map(|(path, within, capture)| {
            let found = compare(media, &original, &capture.finish(SECONDS), *within);
            found.err().map(|difference| format!("{path}: {difference}"))
        })
        .collect();
    assert!(differences.is_empty(), "{}\nthe node said:\n{}", differences.join("\n"), node.process.log());
}
