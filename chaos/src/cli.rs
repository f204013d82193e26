//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::access::AccessArgs;
pub use crate::experiment::command::ExperimentCommand;
use crate::probe::protocol::{RtcpMode, Scheme, Transport, Url};

const DEFAULT_PUBLISH_URL: &str = "rtsp://127.0.0.1:8554/load";

/// Load, probes and experiments against a live-media server.
#[derive(Debug, Parser)]
#[command(name = "weft-chaos", version)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Publish synthetic streams, read them with many clients, and measure delivery and resource usage.
    ///
    /// Exit codes: 0 passed, 1 loss above --max-loss or another check failed, 2 usage error, 3 cannot connect.
    Load(Box<LoadArgs>),
    /// The experiment subcommands.
    #[command(flatten)]
    Experiment(ExperimentCommand),
}

/// Arguments of `weft-chaos load`.
#[derive(Clone, Debug, Args)]
pub struct LoadArgs {
    /// URL to publish to: RTSP, RTMP, srt://HOST:8890/PATH, or whip://HOST:8889/PATH for WebRTC. With several
    /// publishers, the paths are numbered PATH-0, PATH-1, ...
    #[arg(long, value_name = "URL", default_value = DEFAULT_PUBLISH_URL)]
    pub publish: Url,
    /// Number of publishers; use 0 to read an existing stream.
    #[arg(long, value_name = "P", default_value_t = 1)]
    pub publishers: u32,
    /// URL to read from [default: the --publish URL]. Use http://HOST:8888/PATH/index.m3u8 for low-latency HLS,
    /// whep://HOST:8889/PATH for WebRTC, moqt://HOST:8893/PATH for Media over QUIC, and rtspu:// or rtspt:// for RTSP
    /// over UDP or TCP regardless of --read-transport. If repeated, readers are spread evenly over the URLs. Each URL
    /// is reported separately, with its added latency over the first URL of the same protocol, so list the owner first.
    #[arg(long, value_name = "URL")]
    pub read: Vec<Url>,
    /// Number of readers, spread evenly over the URLs to read from, then over the paths.
    #[arg(long, value_name = "R", default_value_t = 200)]
    pub readers: u32,
    /// Media transport of publishers and readers; ignored for WebRTC and MoQ.
    #[arg(long, value_enum, default_value_t)]
    pub transport: Transport,
    /// Media transport of readers, if it differs from --transport.
    #[arg(long, value_enum)]
    pub read_transport: Option<Transport>,
    /// WebRTC readers send only RTCP reports. By default they act like browsers: they send feedback ten times a second
    /// (transport-wide congestion control), and NACKs for lost packets.
    #[arg(long)]
    pub plain_rtcp: bool,
    /// Video bitrate of each stream in bits per second, such as 500k, 2M or 1.5M; with --scenario capacity, the
    /// default is 600k.
    #[arg(long, value_parser = bitrate, default_value = "2M", default_value_if("scenario", "capacity", "600k"))]
    pub bitrate: u64,
    /// Frames per second.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=240))]
    pub fps: u32,
    /// Time between keyframes.
    #[arg(long, value_parser = duration, default_value = "2s")]
    pub gop: Duration,
    /// Also publish a silent audio track: AAC, or Opus over WebRTC (on by default).
    #[arg(long, overrides_with = "no_audio")]
    pub audio: bool,
    /// Publish video only.
    #[arg(long)]
    pub no_audio: bool,
    /// Length of the measurement window; with --scenario all, the default is 8s, and with capacity, 4s.
    #[arg(long, value_parser = duration, default_value = "30s")]
    #[arg(default_value_ifs([("scenario", "all", "8s"), ("scenario", "capacity", "4s")]))]
    pub duration: Duration,
    /// Time to wait after the last reader has joined before measuring; with --scenario capacity, the default is 2s.
    #[arg(long, value_parser = duration, default_value = "3s", default_value_if("scenario", "capacity", "2s"))]
    pub warmup: Duration,
    /// Process id of the server, to measure its CPU time and memory. Repeat to sum several processes.
    #[arg(long, value_name = "PID")]
    pub pid: Vec<u32>,
    /// How many readers join each second.
    #[arg(long, value_name = "N/s", value_parser = rate, default_value = "100/s")]
    pub join_rate: f64,
    /// Number of reader threads; one is enough for a few thousand readers.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub read_threads: u32,
    /// Latency above which a live unit counts as late.
    #[arg(long, value_parser = duration, default_value = "1s")]
    pub late: Duration,
    /// Fail if more than this percentage of units is lost.
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0)]
    pub max_loss: f64,
    /// Fail if the 99th percentile of latency exceeds this.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub max_latency: Option<Duration>,
    /// Fail if a reader waits longer than this for its first decodable frame.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub max_first_frame: Option<Duration>,
    /// Fail if a reader is more than this behind live two seconds after its first frame.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub max_behind: Option<Duration>,
    /// Fail if the added p99 latency over the first URL of the same protocol exceeds this.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub max_hop: Option<Duration>,
    /// Also measure this machine's baseline: one thread that only writes frames to sockets.
    #[arg(long)]
    pub bare: bool,
    /// Print the report as JSON.
    #[arg(long)]
    pub json: bool,
    /// Do not print progress.
    #[arg(long, short)]
    pub quiet: bool,
    /// Credentials and trusted certificates.
    #[command(flatten)]
    pub access: AccessArgs,
    /// The comparison of two servers.
    #[command(flatten)]
    pub comparison: ComparisonArgs,
}

/// Arguments of `weft-chaos load --scenario`.
#[derive(Clone, Debug, Args)]
#[command(about = None, long_about = None)]
pub struct ComparisonArgs {
    /// Start Weft and another server in turn on the loopback, put the same load on each, and print the ratios.
    #[arg(long, value_enum, conflicts_with_all = ["publishers", "readers"])]
    pub scenario: Option<Scenario>,
    /// The program of the other server. It gets a configuration file in MediaMTX's format as its only argument
    /// [default: mediamtx]. With --scenario capacity there is no default, and you can name several.
    #[arg(long, value_name = "PROGRAM", requires = "scenario")]
    pub against: Vec<PathBuf>,
    /// The Weft program [default: the one beside this tool, or in PATH].
    #[arg(long, value_name = "PROGRAM", requires = "scenario")]
    pub weft: Option<PathBuf>,
    /// Runs of each case on each server, of which the median counts. With --scenario capacity, the default is 1, and
    /// each run has its own row.
    #[arg(long, default_value_t = 3, default_value_if("scenario", "capacity", "1"), requires = "scenario", value_parser = clap::value_parser!(u32).range(1..=99))]
    pub rounds: u32,
    /// Run only the cases whose names contain this text, such as `hls`. Repeat it for more cases.
    #[arg(long, value_name = "TEXT", requires = "scenario")]
    pub case: Vec<String>,
    /// With --scenario capacity, stop at this many viewers.
    #[arg(long, value_name = "N", default_value_t = 20_000, requires = "scenario", value_parser = clap::value_parser!(u32).range(1..))]
    pub viewers_max: u32,
}

/// A set of loads for comparing servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// 100 cameras with one reader each, and 200 without readers.
    Cameras,
    /// One stream with 500 readers.
    FanOut,
    /// Readers of one stream over each protocol, and 100 cameras that are read, recorded or relayed.
    All,
    /// The most viewers that one core serves over each protocol. With --read, those of a server that is running.
    Capacity,
}

/// The endpoint and stream assigned to one reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReaderTarget {
    /// Index of the endpoint.
    pub endpoint: u16,
    /// Index of the publisher whose stream is read.
    pub path: u16,
    /// Index of this reader among the endpoint's readers.
    pub turn: usize,
    /// The URL to read.
    pub url: Url,
}

impl LoadArgs {
    /// Refuses the flags that the scenario would ignore.
    pub(crate) fn check_scenario(&self) -> Result<(), String> {
        let Some(scenario) = self.comparison.scenario else { return Ok(()) };
        if scenario == Scenario::Capacity && !self.read.is_empty() {
            let starts_servers = !self.comparison.against.is_empty() || self.comparison.weft.is_some();
            return if starts_servers { Err("--read cannot be used with --weft or --against".into()) } else { Ok(()) };
        }
        if scenario != Scenario::Capacity && self.comparison.against.len() > 1 {
            return Err("only --scenario capacity takes --against more than once".into());
        }
        let has_url = self.publish.to_string() != DEFAULT_PUBLISH_URL || !self.read.is_empty();
        let has_transport = self.transport != Transport::default() || self.read_transport.is_some();
        if has_url || has_transport || !self.pid.is_empty() {
            return Err("a scenario starts its own servers, so it takes no URL, transport or --pid; \
                        only --scenario capacity with --read measures a server that is running"
                .into());
        }
        Ok(())
    }

    /// Returns the RTCP feedback mode of WebRTC readers.
    pub const fn rtcp(&self) -> RtcpMode {
        if self.plain_rtcp { RtcpMode::Plain } else { RtcpMode::Browser }
    }

    /// Returns the readers' media transport.
    pub fn read_transport(&self) -> Transport {
        let is_udp_only = self.endpoints().iter().all(|url| matches!(url.scheme, Scheme::Webrtc | Scheme::Moq));
        if is_udp_only { Transport::Udp } else { self.read_transport.unwrap_or(self.transport) }
    }

    /// Whether an audio track is published.
    pub const fn with_audio(&self) -> bool {
        !self.no_audio
    }

    /// Returns the URL of publisher `index`.
    pub fn publish_url(&self, index: u32) -> Url {
        self.publish.numbered(index, self.publishers)
    }

    /// Returns the URLs to read from.
    pub fn endpoints(&self) -> &[Url] {
        if self.read.is_empty() { std::slice::from_ref(&self.publish) } else { &self.read }
    }

    /// Returns the target of reader `index`.
    pub fn view(&self, index: u32) -> ReaderTarget {
        let endpoints = self.endpoints();
        let count = endpoints.len() as u32;
        let (endpoint, turn) = (index % count, index / count);
        let path = turn % self.publishers.max(1);
        let url = endpoints[endpoint as usize].numbered(path, self.publishers);
        ReaderTarget { endpoint: endpoint as u16, path: path as u16, turn: turn as usize, url }
    }

    /// Returns the number of readers assigned to `endpoint`.
    pub fn readers_of(&self, endpoint: usize) -> u32 {
        let (count, endpoint) = (self.endpoints().len() as u32, endpoint as u32);
        self.readers / count + u32::from(endpoint < self.readers % count)
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let (number, unit) = split(text);
    let scale = match unit {
        "ms" => 0.001,
        "" | "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3_600.0,
        _ => return Err("expected a number with a unit: ms, s, m or h".into()),
    };
    Duration::try_from_secs_f64(positive(number)? * scale).map_err(|error| error.to_string())
}

pub(crate) fn bitrate(text: &str) -> Result<u64, String> {
    let (number, unit) = split(text);
    let scale = match unit {
        "" => 1.0,
        "k" | "K" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        _ => return Err("expected a number, optionally followed by k, M or G".into()),
    };
    match positive(number)? * scale {
        bits if !(1.0..=1e10).contains(&bits) => Err("the bitrate must be between 1 and 10G".into()),
        bits => Ok(bits as u64),
    }
}

fn rate(text: &str) -> Result<f64, String> {
    match positive(text.strip_suffix("/s").unwrap_or(text))? {
        0.0 => Err("the join rate must be greater than 0".into()),
        rate => Ok(rate),
    }
}

fn split(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| c.is_alphabetic()).unwrap_or(text.len()))
}

fn positive(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(number) if number.is_finite() && number >= 0.0 => Ok(number),
        _ => Err(format!("'{text}' is not a number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(words: &[&str]) -> Result<LoadArgs, clap::Error> {
        let words = ["weft-chaos", "load"].iter().chain(words);
        Cli::try_parse_from(words).map(|cli| match cli.command {
            Command::Load(args) => *args,
            Command::Experiment(other) => panic!("{other:?}"),
        })
    }

    #[test]
    fn numbers_with_units() {
        assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1_500)));
        assert_eq!(duration("200ms"), Ok(Duration::from_millis(200)));
        assert_eq!((bitrate("2M"), bitrate("64k")), (Ok(2_000_000), Ok(64_000)));
        assert_eq!((rate("50/s"), rate("0.5")), (Ok(50.0), Ok(0.5)));
        assert!(duration("-1s").is_err() && duration("1x").is_err() && bitrate("0").is_err() && rate("0").is_err());
    }

    #[test]
    fn readers_spread_over_numbered_paths() {
        let args = load(&["--publishers", "3", "--read", "rtsp://b:1/x"]).unwrap();
        assert_eq!(args.publish_url(2).path, "load-2");
        let ReaderTarget { path, url, .. } = args.view(7);
        assert_eq!((path, url.to_string().as_str()), (1, "rtsp://b:1/x-1"));
        assert_eq!(load(&[]).unwrap().view(7).url.path, "load");
    }

    #[test]
    fn readers_spread_over_endpoints_first() {
        let words = ["--publishers", "2", "--readers", "7", "--read", "rtsp://a:1/x", "--read", "rtmp://b:1/x"];
        let args = load(&words).unwrap();
        let views: Vec<String> = (0..7).map(|index| args.view(index).url.to_string()).collect();
        let (first, second) = (["rtsp://a:1/x-0", "rtmp://b:1/x-0"], ["rtsp://a:1/x-1", "rtmp://b:1/x-1"]);
        assert_eq!(views, [first, second, first, ["rtsp://a:1/x-1", ""]].concat()[..7]);
        assert_eq!((args.view(6).turn, args.view(6).endpoint), (3, 0));
        assert_eq!((args.readers_of(0), args.readers_of(1)), (4, 3));
    }

    #[test]
    fn whole_table_has_a_shorter_window() {
        let window = |words| load(words).unwrap().duration.as_secs();
        assert_eq!((window(&["--scenario", "all"]), window(&["--scenario", "cameras"])), (8, 30));
        assert_eq!(window(&["--scenario", "all", "--duration", "2s"]), 2);
    }

    #[test]
    fn only_capacity_measures_a_running_server() {
        let is_valid = |words: &str| load(&words.split(' ').collect::<Vec<_>>()).unwrap().check_scenario().is_ok();
        assert!(is_valid("--scenario all --against a") && is_valid("--scenario capacity --against a --against b"));
        assert!(is_valid("--scenario capacity --publish rtmp://a/x --read whep://a/x --pid 7"));
        for wrong in
            ["all --read rtsp://a/x", "all --publish rtsp://a/x", "all --against a --against b", "capacity --pid 7"]
        {
            assert!(!is_valid(&format!("--scenario {wrong}")), "{wrong}");
        }
    }

    #[test]
    fn audio_can_be_disabled() {
        assert!(load(&[]).unwrap().with_audio());
        assert!(!load(&["--no-audio"]).unwrap().with_audio());
        assert!(load(&["--publish", "ftp://a/b"]).is_err());
    }
}
