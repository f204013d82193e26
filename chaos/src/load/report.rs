//! The load report: the structure of the `--json` output, and the list of failed checks.

use serde::Serialize;

use super::endpoint::EndpointReport;
use super::outcome::{Percentiles, ReaderTotals};
use super::{ProcessSample, Snapshot};
use crate::baseline::Baseline;
use crate::cli::LoadArgs;
use crate::probe::ProbeError;
use crate::probe::reader::Stall;

/// Counter snapshots taken at the phase boundaries of a run.
pub(super) struct Snapshots {
    /// Before the publishers start.
    pub(super) idle: Snapshot,
    /// With publishers, before any reader joins.
    pub(super) alone: Snapshot,
    /// At the start of the measurement window.
    pub(super) begin: Snapshot,
    /// At the end of the measurement window.
    pub(super) end: Snapshot,
}

/// The results of a load test.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The requested load.
    pub asked: LoadParams,
    /// Length of the measurement window.
    pub window_seconds: f64,
    /// Data received during the window, including packet headers.
    pub delivered: Throughput,
    /// Loss counters over the readers' lifetimes.
    pub loss: Loss,
    /// Timing percentiles.
    pub times_ms: Latency,
    /// Video and audio stalls during the window, sorted by start time.
    pub stalls: Vec<StallReport>,
    /// Readers accepted per second, at most the requested join rate.
    pub joins_per_second: Option<f64>,
    /// Results for each endpoint.
    #[serde(rename = "places")]
    pub endpoints: Vec<EndpointReport>,
    /// The server's resource usage, if `--pid` was given.
    pub server: Option<ServerUsage>,
    /// The load generator's own resource usage.
    pub generator: GeneratorUsage,
    /// The machine's baselines: writing continuously, and writing at this load's frame rate.
    pub bare: Vec<BaselineComparison>,
    /// Failed checks; empty if the test passed.
    pub failures: Vec<String>,
}

/// The parameters of a load test.
#[derive(Debug, Serialize)]
pub struct LoadParams {
    pub publish: String,
    pub publishers: u32,
    pub transport: &'static str,
    pub readers: u32,
    pub read_transport: &'static str,
    pub bitrate: u64,
    pub fps: u32,
    pub gop_seconds: f64,
    pub audio: bool,
}

/// Throughput during the measurement window.
#[derive(Debug, Serialize)]
pub struct Throughput {
    pub gbit: f64,
    pub gbit_per_second: f64,
    pub units_per_second: f64,
    pub published_units_per_second: f64,
}

/// Counters for lost, damaged and late media, and for failed readers.
#[derive(Debug, Serialize)]
pub struct Loss {
    pub units: u64,
    pub units_lost: u64,
    pub percent: f64,
    pub incomplete: u64,
    pub missing_at_end: u64,
    pub duplicates: u64,
    pub reordered: u64,
    pub late: u64,
    pub corrupt: u64,
    pub audio_frames: u64,
    /// HLS parts received.
    pub parts: u64,
    pub audio_lost: u64,
    pub packets_lost: u64,
    /// Lost packets that were recovered by retransmission.
    pub packets_repaired: u64,
    pub packets_reordered: u64,
    pub readers_refused: u64,
    pub readers_ended: u64,
    pub readers_without_picture: u64,
}

/// Times in milliseconds, each over all readers.
#[derive(Debug, Serialize)]
pub struct Latency {
    /// Time from the first request until the reader is accepted; for WebRTC, until it has keys and the first packet.
    pub joined: Option<Percentiles>,
    /// Time from the first request to the first decodable frame.
    pub first_frame: Option<Percentiles>,
    /// Delay behind live, two seconds after the first frame.
    pub behind_live: Option<Percentiles>,
    /// Time from sending a unit's first byte to receiving its last, for live units during the window.
    pub latency: Option<Percentiles>,
    /// Each reader's longest interval without a frame during the window.
    pub longest_gap: Option<Percentiles>,
}

/// An interval in which a reader received no video or no audio.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StallReport {
    /// Index of the publisher whose stream stalled.
    pub path: u16,
    /// Index of the endpoint.
    #[serde(rename = "place")]
    pub endpoint: u16,
    /// The stalled track: `pictures` for video or `sound` for audio.
    pub of: &'static str,
    /// Start of the stall, relative to the start of the window.
    pub begin_seconds: f64,
    /// Duration of the stall.
    pub seconds: f64,
}

/// The server's CPU and memory usage.
#[derive(Debug, Serialize)]
pub struct ServerUsage {
    pub cpu_seconds: f64,
    pub cpu_percent: f64,
    pub gbit_per_cpu_second: Option<f64>,
    pub cpu_seconds_per_gbit: Option<f64>,
    pub cpu_ms_per_second_per_reader: Option<f64>,
    pub cpu_ms_per_second_per_publisher: Option<f64>,
    pub rss_idle_bytes: u64,
    pub rss_publishers_bytes: u64,
    pub rss_readers_bytes: u64,
    pub rss_bytes_per_publisher: Option<f64>,
    pub rss_bytes_per_reader: Option<f64>,
}

/// Compares the server with a single thread that only writes to sockets.
#[derive(Debug, Serialize)]
pub struct BaselineComparison {
    /// The baseline, measured in the same run.
    #[serde(flatten)]
    pub bare: Baseline,
    /// The server's Gbit per CPU-second as a fraction of the baseline's.
    pub server_share: Option<f64>,
}

/// The load generator's CPU usage.
#[derive(Debug, Serialize)]
pub struct GeneratorUsage {
    pub cpu_seconds: f64,
    pub cpu_percent: f64,
    pub reader_cpu_seconds: f64,
    pub cpu_seconds_per_gbit: Option<f64>,
    pub share_of_server: Option<f64>,
}

/// The raw results from readers and publishers.
pub(super) struct Outcome {
    /// Totals over all readers.
    pub(super) total: ReaderTotals,
    /// Totals for each endpoint.
    pub(super) endpoints: Vec<ReaderTotals>,
    /// The endpoint and error of each reader that failed to connect.
    pub(super) refused: Vec<(u16, ProbeError)>,
    /// Publisher errors.
    pub(super) publishers: Vec<String>,
}

impl Latency {
    pub(super) const fn of(total: &ReaderTotals) -> Self {
        Self {
            joined: total.joined,
            first_frame: total.first_frame,
            behind_live: total.behind,
            latency: total.latency,
            longest_gap: total.gap,
        }
    }
}

impl StallReport {
    fn all(stalls: &[((u16, u16), Stall)], begin_ns: u64) -> Vec<Self> {
        let one = |&((path, endpoint), Stall { is_audio, from_ns, to_ns }): &((u16, u16), Stall)| Self {
            path,
            endpoint,
            of: if is_audio { "sound" } else { "pictures" },
            begin_seconds: (from_ns as f64 - begin_ns as f64) / 1e9,
            seconds: (to_ns - from_ns) as f64 / 1e9,
        };
        let mut all: Vec<Self> = stalls.iter().map(one).collect();
        all.sort_by(|one, other| one.begin_seconds.total_cmp(&other.begin_seconds));
        all
    }
}

impl Report {
    pub(super) fn new(args: &LoadArgs, snapshots: &Snapshots, outcome: &Outcome, bare: Vec<Baseline>) -> Self {
        let Outcome { total, endpoints, refused, publishers } = outcome;
        let seconds = (snapshots.end.at_ns - snapshots.begin.at_ns) as f64 / 1e9;
        let gbit = (snapshots.end.counts.bytes - snapshots.begin.counts.bytes) as f64 * 8.0 / 1e9;
        let per_second = |from: u64, to: u64| (to - from) as f64 / seconds;
        let server = ServerUsage::of(args, snapshots, gbit, seconds);
        let cpu_seconds = (snapshots.end.own_cpu - snapshots.begin.own_cpu).as_secs_f64();
        let server_rate = server.as_ref().and_then(|server| server.gbit_per_cpu_second);
        let limit = |bare: Baseline| BaselineComparison {
            bare,
            server_share: server_rate.map(|rate| rate / bare.gbit_per_cpu_second),
        };
        let server_cpu = server.as_ref().map(|server| server.cpu_seconds).filter(|&cpu| cpu > 0.0);
        let mut report = Self {
            asked: LoadParams::of(args),
            window_seconds: seconds,
            delivered: Throughput {
                gbit,
                gbit_per_second: gbit / seconds,
                units_per_second: per_second(snapshots.begin.counts.units, snapshots.end.counts.units),
                published_units_per_second: per_second(snapshots.begin.sent, snapshots.end.sent),
            },
            loss: Loss::of(total, refused.len() as u64),
            times_ms: Latency::of(total),
            stalls: StallReport::all(&total.stalls, snapshots.begin.at_ns),
            joins_per_second: total.joins_per_second,
            endpoints: EndpointReport::all(args, endpoints, refused, seconds),
            server,
            generator: GeneratorUsage {
                cpu_seconds,
                cpu_percent: cpu_seconds / seconds * 100.0,
                reader_cpu_seconds: snapshots.end.reader_cpu.saturating_sub(snapshots.begin.reader_cpu).as_secs_f64(),
                cpu_seconds_per_gbit: (gbit > 0.0).then(|| cpu_seconds / gbit),
                share_of_server: server_cpu.map(|server| cpu_seconds / server),
            },
            bare: bare.into_iter().map(limit).collect(),
            failures: failures(args, total, refused, publishers),
        };
        report.failures.extend(slow_hops(args, &report.endpoints));
        report
    }
}

impl LoadParams {
    fn of(args: &LoadArgs) -> Self {
        Self {
            publish: args.publish.to_string(),
            publishers: args.publishers,
            transport: args.transport.name(),
            readers: args.readers,
            read_transport: args.read_transport().name(),
            bitrate: args.bitrate,
            fps: args.fps,
            gop_seconds: args.gop.as_secs_f64(),
            audio: args.with_audio(),
        }
    }
}

impl Loss {
    fn of(total: &ReaderTotals, readers_refused: u64) -> Self {
        Self {
            units: total.units,
            units_lost: total.units_lost,
            percent: total.loss_percent(),
            incomplete: total.incomplete,
            missing_at_end: total.tail,
            duplicates: total.duplicates,
            reordered: total.reordered,
            late: total.late,
            corrupt: total.corrupt,
            audio_frames: total.audio_frames,
            parts: total.parts,
            audio_lost: total.audio_lost,
            packets_lost: total.packets_lost,
            packets_repaired: total.packets_repaired,
            packets_reordered: total.packets_reordered,
            readers_refused,
            readers_ended: total.ended,
            readers_without_picture: total.without_video,
        }
    }
}

impl ServerUsage {
    fn of(args: &LoadArgs, snapshots: &Snapshots, gbit: f64, seconds: f64) -> Option<Self> {
        let [idle, alone, begin, end]: [ProcessSample; 4] =
            [snapshots.idle.server?, snapshots.alone.server?, snapshots.begin.server?, snapshots.end.server?];
        let cpu_seconds = (end.cpu - begin.cpu).as_secs_f64();
        let each = |count: u32, value: f64| (count > 0).then(|| value / f64::from(count));
        let grown = |from: ProcessSample, to: ProcessSample| to.rss as f64 - from.rss as f64;
        let both = gbit > 0.0 && cpu_seconds > 0.0;
        Some(Self {
            cpu_seconds,
            cpu_percent: cpu_seconds / seconds * 100.0,
            gbit_per_cpu_second: both.then(|| gbit / cpu_seconds),
            cpu_seconds_per_gbit: both.then(|| cpu_seconds / gbit),
            cpu_ms_per_second_per_reader: each(args.readers, cpu_seconds / seconds * 1e3),
            cpu_ms_per_second_per_publisher: each(args.publishers, cpu_seconds / seconds * 1e3),
            rss_idle_bytes: idle.rss,
            rss_publishers_bytes: alone.rss,
            rss_readers_bytes: end.rss,
            rss_bytes_per_publisher: each(args.publishers, grown(idle, alone)),
            rss_bytes_per_reader: each(args.readers, grown(alone, end)),
        })
    }
}

/// Returns a failure for each endpoint whose added latency exceeds `--max-hop`.
fn slow_hops(args: &LoadArgs, endpoints: &[EndpointReport]) -> Vec<String> {
    let Some(limit) = args.max_hop.map(|limit| limit.as_secs_f64() * 1e3) else { return Vec::new() };
    let hops = endpoints.iter().filter_map(|endpoint| Some((&endpoint.url, endpoint.hop.as_ref()?)));
    let slow = hops.filter(|(_, hop)| hop.p99_ms > limit);
    slow.map(|(url, hop)| format!("hop to {url}: p99 {:.2} ms, {limit:.2} ms allowed", hop.p99_ms)).collect()
}

/// Returns a message for each failed check.
fn failures(
    args: &LoadArgs,
    total: &ReaderTotals,
    refused: &[(u16, ProbeError)],
    publishers: &[String],
) -> Vec<String> {
    let mut failures = publishers.to_vec();
    let ms = |time: std::time::Duration| time.as_secs_f64() * 1e3;
    if let Some((_, first)) = refused.first() {
        failures.push(format!("{} readers failed to connect: {first}", refused.len()));
    }
    if total.loss_percent() > args.max_loss {
        failures.push(format!("{:.4} % of the units lost, {} % allowed", total.loss_percent(), args.max_loss));
    }
    for (count, what) in [
        (total.corrupt, "units were corrupt"),
        (total.ended, "readers were disconnected"),
        (total.without_video, "readers received no video"),
    ] {
        if count > 0 {
            failures.push(format!("{count} {what}"));
        }
    }
    let limits = [
        ("latency p99", args.max_latency, total.latency.map(|percentiles| percentiles.p99)),
        ("first frame after", args.max_first_frame, total.first_frame.map(|percentiles| percentiles.max)),
        ("behind live", args.max_behind, total.behind.map(|percentiles| percentiles.max)),
    ];
    for (what, limit, got) in limits {
        let Some(limit) = limit else { continue };
        match got {
            None => failures.push(format!("{what}: not measured")),
            Some(got) if got > ms(limit) => failures.push(format!("{what} {got:.1} ms, {:.1} ms allowed", ms(limit))),
            Some(_) => {}
        }
    }
    failures
}
