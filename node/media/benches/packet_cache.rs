//! Benchmarks how the readers on several workers get the RTP packets of one stream: through each worker's cache, and
//! through the shared lock alone. An iteration is one frame for 200 readers on each thread.
#![allow(missing_docs, reason = "criterion's macros generate undocumented functions")]

use std::hint::black_box;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use weft_cluster::stream::{Entry, TimeOrigin, Writer};
use weft_media::egress::rtp::{PackedUnit, PacketRetention, RtpEgress};
use weft_proto::id::Epoch;
use weft_proto::media::marks::Cadence;
use weft_proto::media::{Codec, H264Config, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::{ClockRate, Now, WallClock};

const READERS_PER_THREAD: u64 = 200;
const FRAMES: i64 = 60;

type Pack = fn(&RtpEgress, &Entry) -> Arc<PackedUnit>;

fn entries(tracks: &Tracks) -> Vec<Entry> {
    let now = Now::from_micros(0);
    let mut writer = Writer::new(Epoch(1), TimeOrigin::new(now, WallClock::default()), Cadence::default());
    writer.begin(tracks.clone());
    let frame = |n| Unit {
        track: TrackId(0),
        pts: n * 3000,
        dts: n * 3000,
        captured: None,
        random_access: n == 0,
        discardable: false,
        marker: false,
        payload: Payload::single(vec![0x41; 8300].into()),
    };
    (0..FRAMES).filter_map(|n| writer.admit(frame(n), now)).collect()
}

fn serve(egress: &RtpEgress, entries: &[Entry], pack: Pack, threads: u64, frames: u64) -> Duration {
    let worker = || {
        for (entry, _) in entries.iter().cycle().zip(0..frames) {
            (0..READERS_PER_THREAD).for_each(|_| drop(black_box(pack(egress, entry))));
        }
    };
    let began = Instant::now();
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(worker))));
    began.elapsed()
}

fn benches(criterion: &mut Criterion) {
    let track = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let tracks = Tracks::new(vec![track]).expect("one track");
    let egress = RtpEgress::new(&tracks, 1472, PacketRetention { bytes_max: usize::MAX, retransmits: false });
    let entries = entries(&tracks);
    let mut group = criterion.benchmark_group("packets of a frame");
    for threads in [1, 2, 8, 32] {
        group.throughput(Throughput::Elements(threads * READERS_PER_THREAD));
        for (name, pack) in [("worker cache", RtpEgress::pack as Pack), ("shared lock", RtpEgress::pack_locked)] {
            group.bench_function(BenchmarkId::new(name, threads), |bencher| {
                bencher.iter_custom(|frames| serve(&egress, &entries, pack, threads, frames));
            });
        }
    }
    group.finish();
}

criterion_group!(packet_cache_benches, benches);
criterion_main!(packet_cache_benches);
