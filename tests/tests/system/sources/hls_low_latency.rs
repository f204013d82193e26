//! An LL-HLS source lags its origin by parts, and falls back to segments when parts are unavailable.
//!
//! ```text
//! tests/run measure hls_low_latency
//! ```

use std::time::{Duration, Instant};

use weft_tests::deadline::Deadline;
use weft_tests::figures::Figures;
use weft_tests::numbered::{NumberedPublisher, due, number};
use weft_tests::origin::Origin;
use weft_tests::rtsp::{Arrival, Player};
use weft_tests::server::Server;

/// Warm-up time until latency reaches its steady state.
const WARMUP: Duration = Duration::from_secs(6);
const MEASURE_DURATION: Duration = Duration::from_secs(6);

/// Publishes to an origin.
fn publish(origin: &Server) -> NumberedPublisher {
    let publisher = NumberedPublisher::start(origin.rtsp_address(), "live/cam", 1).expect("start the publisher");
    origin.wait_ready("live/cam");
    publisher
}

/// Starts a node that pulls `url`, and a reader on that node.
fn node(url: &str) -> (Server, Player) {
    let node = Server::with_paths("", &format!("  cam: {{source: '{url}'}}\n"));
    node.wait_ready("cam");
    let player = Player::start(node.rtsp_address(), &node.rtsp("cam"));
    (node, player)
}

/// Reads frames for the given duration and asserts that they are consecutive.
fn take(player: &mut Player, duration: Duration) -> Vec<Arrival> {
    let end = Instant::now() + duration;
    let mut all: Vec<Arrival> = Vec::new();
    while Instant::now() < end {
        all.push(player.video(10));
        if let [.., before, last] = &all[..] {
            assert_eq!(number(last).1, number(before).1 + 1, "a frame is missing or duplicated");
            assert!(last.micros > before.micros, "timestamp went backwards");
        }
    }
    all
}

/// Measures latency from the publisher to a reader on the pulling node. A pull never recovers from a stall, so if the
/// median exceeds `enough`, this measures up to three pulls and keeps the best. That filters out stalls of the machine.
fn latency(name: &str, origin: &Server, enough: Duration) -> Figures {
    let _publisher = publish(origin);
    // Let the origin's playlist grow to its full length.
    take(&mut Player::start(origin.rtsp_address(), &origin.rtsp("live/cam")), Duration::from_secs(10));
    let mut best = pull(name, origin);
    for _ in 1..3 {
        if best.percentile(0.5) > enough {
            let next = pull(name, origin);
            best = [best, next].into_iter().min_by_key(|figures| figures.percentile(0.5)).expect("two");
        }
    }
    best
}

/// Measures the latency of a single pull.
fn pull(name: &str, origin: &Server) -> Figures {
    let (_node, mut player) = node(&origin.hls("live/cam"));
    take(&mut player, WARMUP);
    let mut figures = Figures::new(name);
    for frame in take(&mut player, MEASURE_DURATION) {
        figures.add(frame.at.saturating_duration_since(due(number(&frame).1)));
    }
    figures.print();
    figures
}

#[test]
fn parts_reduce_latency() {
    let _limit = Deadline::seconds(180);
    let by_segments = latency("HLS pulled by segments of 1 s", &Server::with("hlsVariant: fmp4\n"), Duration::MAX);
    let max_latency = Duration::from_millis(900).min(by_segments.percentile(0.5) / 2);
    let by_parts = latency("HLS pulled by parts of 200 ms", &Server::with("hlsVariant: lowLatency\n"), max_latency);
    by_parts.assert_median(max_latency);
}

#[test]
fn missing_parts_fall_back_to_segments() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("hlsVariant: lowLatency\n");
    let _publisher = publish(&server);
    let origin = Origin::in_front_of(server.hls_address());
    let (node, mut player) = node(&origin.url("live/cam/index.m3u8"));
    take(&mut player, Duration::from_secs(3));
    let asked = origin.asked();
    assert!(asked.iter().any(|asked| asked.contains("_HLS_msn=") && asked.contains("_HLS_part=")), "{asked:?}");
    let parts = asked.iter().filter(|asked| asked.contains("_part")).count();
    assert!(parts > 10, "{asked:?}");
    origin.deny("_part");
    node.wait_log(&["falling back from low-latency parts"]);
    // The fallback loses at most one segment, and timestamps keep increasing.
    let (mut last, end) = (None::<Arrival>, Instant::now() + Duration::from_secs(8));
    let mut missing = 0;
    while Instant::now() < end {
        let frame = player.video(10);
        if let Some(last) = &last {
            missing += number(&frame).1 - number(last).1 - 1;
            assert!(frame.micros > last.micros, "timestamp went backwards");
        }
        last = Some(frame);
    }
    assert!(missing <= 50, "{missing} frames are missing");
    assert!(origin.asked().iter().any(|asked| asked.contains("_seg")));
}
