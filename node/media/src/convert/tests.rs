//! Conversions on their threads, with faults injected into the decoder.

use bytes::Bytes;
use parking_lot::Condvar;
use weft_cluster::Publication;
use weft_cluster::stream::{Join, Start, Times, WorkerWaker};
use weft_proto::bitstream::aac::{build_asc, config_from_asc, silent_frame};
use weft_proto::media::{Codec, Payload, Unit};
use weft_proto::time::ClockRate;

use super::*;
use crate::testing::{TestFabric, frame, session_info, tracks};

const PANIC: &[u8] = b"the decoder panics";
const STALL: &[u8] = b"the decoder stalls";

/// The number of decoders that have stalled. They continue when it is reset.
static STALLED: Mutex<usize> = Mutex::new(0);
static RESUMED: Condvar = Condvar::new();

/// Called before each frame is decoded.
pub(super) fn inject_fault(frame: &[u8]) {
    assert_ne!(frame, PANIC);
    if frame == STALL {
        let mut stalled = STALLED.lock();
        *stalled += 1;
        RESUMED.wait_while(&mut stalled, |stalled| *stalled > 0);
    }
}

struct TestPath {
    name: PathName,
    publication: Publication,
    pushed: u8,
}

impl TestPath {
    async fn publish(node: &TestFabric, name: &str, tracks: Tracks) -> Self {
        let name = PathName::new(name).unwrap();
        let publication = node.fabric.publish_source(name.clone(), session_info(), tracks).await.unwrap();
        Self { name, publication, pushed: 0 }
    }

    fn push(&mut self, count: usize, payload: &'static [u8]) {
        for _ in 0..count {
            self.publication.push(Unit { payload: Payload::single(Bytes::from_static(payload)), ..frame(self.pushed) });
            self.pushed += 1;
        }
        self.publication.flush().unwrap();
    }

    async fn read_as(&self, node: &TestFabric, target: AudioTarget) -> Subscription {
        let join = Join { from: Start::Everything, times: Times::True, pace: None };
        let original = node.fabric.subscribe(self.name.clone(), session_info(), join, &WorkerWaker::new()).await;
        node.conversions.apply(original.unwrap(), AudioChoice::Codec(target), |_| true).await
    }
}

/// The conversions run in real time, so the fabric's clock must not run ahead of them.
fn start_node() -> TestFabric {
    let node = TestFabric::start("");
    tokio::time::resume();
    node
}

async fn wait_until(what: &str, mut is_reached: impl FnMut() -> bool) {
    let mut checks = tokio::time::interval(Duration::from_millis(2));
    let waiting = async {
        while !is_reached() {
            checks.tick().await;
        }
    };
    timeout(Duration::from_secs(60), waiting).await.unwrap_or_else(|_| panic!("no {what}"));
}

async fn assert_converts(path: &mut TestPath, reader: &mut Subscription) {
    let start = i64::from(path.pushed) * 960;
    path.push(10, &[0xff; 160]);
    let mut read = Vec::new();
    wait_until("converted audio", || {
        reader.read(&mut read);
        read.iter().any(|delivery| delivery.entry.unit.pts > start)
    })
    .await;
}

#[actix::test]
async fn decoder_panic_costs_one_frame() {
    let node = start_node();
    let mut path = TestPath::publish(&node, "cam", tracks()).await;
    path.push(3, &[0xff; 160]);
    let mut reader = path.read_as(&node, AudioTarget::Aac).await;
    path.push(1, PANIC);
    assert_converts(&mut path, &mut reader).await;
    assert_eq!(node.conversions.damaged_frames(), 1);
}

#[actix::test]
async fn stalled_decoder_costs_only_its_conversion() {
    let node = start_node();
    let mut healthy = TestPath::publish(&node, "healthy", tracks()).await;
    healthy.push(3, &[0xff; 160]);
    let mut reader = healthy.read_as(&node, AudioTarget::Aac).await;

    // One stalls in its backlog, where it has a turn. The others outnumber the cores.
    let mut faulty = Vec::new();
    for index in 0..=std::thread::available_parallelism().unwrap().get() {
        let mut path = TestPath::publish(&node, &format!("faulty{index}"), tracks()).await;
        path.push(1, if index == 0 { STALL } else { &[0xff; 160] });
        let stream = node.fabric.stream(&path.name).unwrap();
        let conversion = node.conversions.start(&stream, AudioTarget::Aac).unwrap();
        if index > 0 {
            conversion.wait_for(Option::is_some).await.unwrap();
            path.push(1, STALL);
        }
        wait_until("stall", || *STALLED.lock() == index + 1).await;
        faulty.push((path, conversion));
    }
    assert_converts(&mut healthy, &mut reader).await;

    let (path, conversion) = &faulty[0];
    conversion.timer.expire();
    assert_eq!(conversion.wait_for(Option::is_some).await, None);
    assert_eq!(*path.read_as(&node, AudioTarget::Aac).await.tracks(), tracks(), "new readers get the original");
    *STALLED.lock() = 0;
    RESUMED.notify_all();
}

#[actix::test]
async fn waiting_starts_do_not_delay_running_conversions() {
    let node = start_node();
    let mut running = TestPath::publish(&node, "running", tracks()).await;
    running.push(3, &[0xff; 160]);
    let mut reader = running.read_as(&node, AudioTarget::Aac).await;

    let count = std::thread::available_parallelism().unwrap().get().div_ceil(2);
    let turns: Vec<_> = (0..count).map(|_| node.conversions.turns.wait(Duration::from_secs(3600))).collect();
    let mut waiting = Vec::new();
    for index in 0..20 {
        let mut path = TestPath::publish(&node, &format!("new{index}"), tracks()).await;
        path.push(10, &[0xff; 160]);
        let stream = node.fabric.stream(&path.name).unwrap();
        waiting.push((node.conversions.start(&stream, AudioTarget::Aac).unwrap(), path));
    }
    assert_converts(&mut running, &mut reader).await;
    assert!(waiting.iter().all(|(conversion, _)| conversion.reached.borrow().is_none()));
    drop(turns);
    wait_until("backlog", || waiting.iter().all(|(conversion, _)| conversion.reached.borrow().is_some())).await;
}

#[actix::test]
async fn aac_is_resampled_on_request() {
    // The clock stands until the frames are in, because their path time decides how many precede timestamp zero.
    let node = TestFabric::start("");
    let of_format = |rate, channels| {
        let codec = Codec::Aac(config_from_asc(build_asc(2, rate, channels).unwrap()).unwrap());
        Tracks::new(vec![Track { codec, clock_rate: ClockRate::new(rate).unwrap() }]).unwrap()
    };
    let mut path = TestPath::publish(&node, "cam", of_format(16_000, 1)).await;
    for ticks in (0..8).map(|n| n * 1024) {
        let payload = Payload::single(Bytes::from_static(silent_frame(1)));
        path.publication.push(Unit { pts: ticks, dts: ticks, payload, ..frame(0) });
    }
    path.publication.flush().unwrap();
    tokio::time::resume();
    assert_eq!(*path.read_as(&node, AudioTarget::Aac).await.tracks(), of_format(16_000, 1));
    let spec =
        ConversionSpec::of_track(AudioTarget::Aac, &of_format(16_000, 1), weft_proto::media::TrackId(0)).unwrap();
    let mut reader = node.conversions.convert(path.read_as(&node, AudioTarget::Aac).await, spec).await.unwrap();
    assert_eq!(*reader.tracks(), of_format(48_000, 2));
    let mut read = Vec::new();
    while reader.read(&mut read).more {}
    assert_eq!(read.len(), 21, "24 frames, less two before timestamp zero and one in the encoder");
    assert!(node.conversions.status().keys().eq([&(path.name.clone(), AudioTarget::Aac)]));
}
