//! `weft inspect URL|PATH`.

use std::time::Duration;

use clap::Args;
use weft_base::exit::Exit;
use weft_config::{Config, LoadSource, Override, OverrideValue};
use weft_media::inspect::{
    ConversionReport, DataReport, Finding, RenditionReport, SECONDS_DEFAULT, SECONDS_MAX, StreamReport, TrackReport,
};
use weft_proto::id::PathName;
use weft_serve::camera::DeviceReport;

use super::client::{ApiClient, ApiClientError};
use super::table::{bit_rate, wrapped};
use super::{finish, say};
use crate::app;

#[derive(Debug, Args)]
pub(super) struct InspectArgs {
    /// The URL of a camera or server, or a path of the cluster
    #[arg(value_name = "URL|PATH")]
    stream: String,
    /// How long to read it
    #[arg(long, default_value_t = SECONDS_DEFAULT, value_parser = clap::value_parser!(u64).range(1..=SECONDS_MAX))]
    seconds: u64,
}

pub(super) fn run(args: &InspectArgs, api: &ApiClient, source: &LoadSource) -> Exit {
    let inspected = if args.stream.contains("://") { of_url(args, source) } else { Ok((None, of_path(args, api))) };
    finish(inspected.and_then(|(device, stream)| print(device.as_ref(), stream, api.json)))
}

/// The device behind a URL, if there is one, and the stream.
type InspectedSource = (Option<DeviceReport>, Result<StreamReport, ApiClientError>);

/// The device is described even if its stream fails, because a bug report needs that most.
fn print(
    device: Option<&DeviceReport>,
    stream: Result<StreamReport, ApiClientError>,
    is_json: bool,
) -> Result<(), ApiClientError> {
    if let Some(device) = device
        && !is_json
    {
        let lines = device.facts.iter().map(|(label, text)| format!("{label:<9}{text}\n"));
        say(&format!("weft     {}\n{}", env!("CARGO_PKG_VERSION"), lines.collect::<String>()));
    }
    let mut report = stream?;
    report.findings.extend(device.and_then(|device| device.event_error.as_ref()).map(|error| Finding {
        audience: "Clips and webhooks".into(),
        problem: format!("the camera's events cannot be read: {error}"),
        fix: "allow them in the camera, or set `onvifEventAddress` if it can only push them".into(),
    }));
    let mut json = serde_json::json!(report);
    if let Some(device) = device {
        json["device"] = serde_json::json!(device);
    }
    say(&if is_json { json.to_string() } else { describe(&report) });
    Ok(())
}

fn of_path(args: &InspectArgs, api: &ApiClient) -> Result<StreamReport, ApiClientError> {
    let route = format!("/cluster/inspect/{}?seconds={}", path_name(args.stream.trim_matches('/'))?, args.seconds);
    // Allow time for an on-demand source to start.
    api.get_within(&route, Duration::from_secs(args.seconds + 60))
}

/// Inspects a URL directly. The configuration file is ignored; only `--set` applies.
fn of_url(args: &InspectArgs, source: &LoadSource) -> Result<InspectedSource, ApiClientError> {
    let url =
        Override { flag: "URL".into(), change: OverrideValue::Set("paths.url.source".into(), args.stream.clone()) };
    let overrides = source.overrides.iter().cloned().chain([url]).collect();
    let loaded = Config::load(&LoadSource { overrides, ..LoadSource::default() });
    let config = loaded.map_err(|errors| ApiClientError::Wrong(errors.to_string()))?.config;
    let (device, stream) = app::inspect_source(&config, path_name("url")?, Duration::from_secs(args.seconds));
    Ok((device, stream.map_err(ApiClientError::Refused)))
}

fn path_name(name: &str) -> Result<PathName, ApiClientError> {
    PathName::new(name).map_err(|error| ApiClientError::Wrong(error.to_string()))
}

fn describe(report: &StreamReport) -> String {
    let mut lines: Vec<String> = report.tracks.iter().map(describe_track).collect();
    lines.extend(report.conversions.iter().map(|ConversionReport { to, readers, .. }| {
        format!("       converted to {} on demand, readers now: {readers}", to.replace("MPEG-4 Audio", "AAC"))
    }));
    lines.extend(report.renditions.iter().map(|RenditionReport { name, path, track, readers }| {
        format!("rendition {name}: video track {track} of {path}, readers now: {}", readers.len())
    }));
    lines.extend(report.data.iter().map(|DataReport { name, messages_per_second, bytes_per_second }| {
        format!("data {name}: {messages_per_second:.1} messages and {bytes_per_second:.0} bytes a second")
    }));
    let jumps = report.clock_leaps + report.tracks.iter().map(|track| track.gaps).sum::<u64>();
    lines.push(format!("in {:.1} s: frames lost {}, timestamp jumps {jumps}", report.seconds, report.lost_frames));
    if report.findings.is_empty() {
        lines.push("\nNo problems found for browsers, phones and TVs.".into());
    }
    for finding in &report.findings {
        lines.extend([
            wrapped("\n", &finding.audience),
            wrapped("  ", &finding.problem),
            wrapped("  fix: ", &finding.fix),
        ]);
    }
    lines.join("\n")
}

fn describe_track(track: &TrackReport) -> String {
    let facts = [
        Some(track.codec.replace("MPEG-4 Audio", "AAC")),
        track.profile.as_ref().map(|profile| format!("profile {profile}")),
        track.level.as_ref().map(|level| format!("level {level}")),
        track.width.zip(track.height).map(|(width, height)| format!("{width}x{height}")),
        track.frame_rate.map(|rate| format!("{rate} fps")),
        track.sample_rate.map(|rate| format!("{rate} Hz")),
        track.channel_count.map(|count| if count == 1 { "mono".to_owned() } else { format!("{count} channels") }),
        track.bits_per_second.map(|bits| bit_rate(bits as f64)),
    ];
    let first = wrapped(&format!("{:<7}", track.kind), &facts.into_iter().flatten().collect::<Vec<_>>().join(", "));
    let b_frames = if track.b_frames { "B-frames" } else { "no B-frames" };
    let second =
        track.keyframe_interval.map(|seconds| format!("\n       keyframe interval {seconds:.1} s, {b_frames}"));
    first + &second.unwrap_or_default()
}
