//! `weft recordings export`: downloads an interval from the playback server as one MP4 file.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;

use axum::http::HeaderMap;
use axum::http::header::CONTENT_LENGTH;
use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use url::Url;
use weft_base::text::{count, sanitize};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;
use weft_recording::limits::RECORDING_LISTING_LIFETIME;

use super::{IntervalArgs, path_name, require_all, size};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::progress::ProgressBar;
use crate::cli::{complain, local_node, say};

/// The oldest footage may expire during a download.
const ATTEMPTS_MAX: usize = 4;

/// A shorter time at either end is not worth a sentence.
const LACK_SECONDS_MIN: f64 = 1.0;

const MISSING_NODES: &str = "weft-missing-nodes";

#[derive(Debug, Args)]
pub(in crate::cli) struct ExportArgs {
    /// The path
    #[arg(value_parser = path_name)]
    path: PathName,
    /// The MP4 file to write
    #[arg(value_name = "FILE")]
    output: PathBuf,
    #[command(flatten)]
    interval: IntervalArgs,
    /// The playback server of any node [default: that of the node at --api]
    #[arg(long, value_name = "URL", env = "WEFT_PLAYBACK")]
    playback: Option<Url>,
    /// With aac, convert G.711 and LPCM, which many players lack
    #[arg(long, value_name = "CODEC", value_parser = ["original", "aac"], default_value = "original")]
    audio: String,
    /// With fmp4, write fragmented MP4, which has no limit on its length
    #[arg(long, value_name = "FORMAT", value_parser = ["mp4", "fmp4"], default_value = "mp4")]
    format: String,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

/// An item of the playback server's `/list`.
#[derive(PartialEq, Deserialize)]
struct RecordedSpan {
    start: String,
    duration: f64,
    /// The gaps that the download skips.
    #[serde(default)]
    gaps: Vec<Self>,
    /// The seconds that repeat earlier dates.
    #[serde(default)]
    overlap: f64,
}

pub(super) fn run(args: &ExportArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let ExportArgs { path, output, audio, format, .. } = args;
    if !args.force && output.exists() {
        return Err(ApiClientError::Wrong(format!("{} exists: add --force to replace it", output.display())));
    }
    let server = args.playback.clone().map_or_else(|| playback_server(api), Ok)?;
    let (mut spans, mut headers) = list(api, &server, args)?;
    let mut attempts = 1..ATTEMPTS_MAX;
    let (bytes, download_headers) = loop {
        let RecordedSpan { start, duration, .. } = &spans[0];
        let target =
            format!("/get?path={path}&start={start}&duration={duration}&format={format}&gaps=skip&audio={audio}");
        let error = match save(api, &server, &target, args) {
            Err(error) if attempts.next().is_some() => error,
            saved => break saved?,
        };
        // Until then, a node may still list what another has deleted.
        std::thread::sleep(RECORDING_LISTING_LIFETIME);
        let has_shrunk = |(now, _): &(Vec<RecordedSpan>, _)| now[0].start != *start || now[0].gaps != spans[0].gaps;
        (spans, headers) = list(api, &server, args)
            .ok()
            .filter(has_shrunk)
            .filter(|(_, now)| !now.contains_key(MISSING_NODES))
            .ok_or(error)?;
        complain("Some of the footage was deleted during the export. Starting again without it.");
    };
    let RecordedSpan { start, duration, gaps, overlap } = &spans[0];
    let skipped: f64 = gaps.iter().map(|gap| gap.duration).sum();
    let [lacks_at_start, lacks_at_end] = lacking_seconds(args.interval, &spans[0]);
    let duration = duration - skipped + overlap;
    // A node may fail between the two requests.
    let missing: BTreeSet<String> = [&headers, &download_headers].into_iter().flat_map(missing_nodes).collect();

    if api.json {
        let (file, next) = (output.display().to_string(), spans.get(1).map(|span| &span.start));
        let gaps: Vec<_> = gaps.iter().map(|gap| json!({"start": gap.start, "duration": gap.duration})).collect();
        let summary = json!({
            "file": file, "bytes": bytes, "start": start, "duration": duration, "gaps": gaps, "next": next,
            "lacksAtStart": lacks_at_start, "lacksAtEnd": lacks_at_end, "missingNodes": missing,
        });
        say(&summary.to_string());
    } else {
        say(&sanitize(&format!("Wrote {}: {duration:.1} s from {start}, {}.", output.display(), size(bytes))));
        if !gaps.is_empty() {
            say(&format!("It skips {}, {skipped:.1} s in all.", count(gaps.len(), "gap")));
        }
        for (seconds, which) in [(lacks_at_start, "first"), (lacks_at_end, "last")] {
            if seconds >= LACK_SECONDS_MIN {
                say(&format!("It lacks the {which} {seconds:.1} s of the interval."));
            }
        }
    }
    require_all(&missing)?;
    spans.get(1).map_or(Ok(()), |next| {
        let advice = format!("Continue with --start {}", next.start);
        Err(ApiClientError::Refused(sanitize(&format!("The file ends where the codec or the tracks change. {advice}"))))
    })
}

/// The time before and after a span, as far as the user has asked for it.
fn lacking_seconds(wanted: IntervalArgs, span: &RecordedSpan) -> [f64; 2] {
    let Some(start) = parse_iso8601(&span.start).map(|date| date.unix_micros()) else { return [0.0; 2] };
    let end = start.saturating_add((span.duration * 1e6) as i64);
    let micros = [wanted.start.map(|first| start - first), wanted.end_micros().map(|last| last - end)];
    micros.map(|micros| micros.unwrap_or(0).max(0) as f64 / 1e6)
}

fn missing_nodes(headers: &HeaderMap) -> impl Iterator<Item = String> {
    let labels = headers.get(MISSING_NODES).and_then(|labels| labels.to_str().ok());
    labels.unwrap_or_default().split_terminator(',').map(|label| label.trim().to_owned())
}

/// Returns at least one span, and the headers of the response.
fn list(api: &ApiClient, server: &Url, args: &ExportArgs) -> Result<(Vec<RecordedSpan>, HeaderMap), ApiClientError> {
    let mut listed = Vec::new();
    let headers =
        api.download(server, &format!("/list?path={}&gaps=skip&{}", args.path, args.interval.query()), |_, bytes| {
            listed.extend_from_slice(bytes);
            Ok(())
        })?;
    let spans: Vec<_> =
        serde_json::from_slice(&listed).map_err(|error| ApiClientError::BadAnswer(error.to_string()))?;
    if spans.is_empty() {
        Err(ApiClientError::Wrong("no recording segments found".into()))
    } else {
        Ok((spans, headers))
    }
}

/// Downloads into a temporary file beside the output, so that a failure leaves no truncated MP4. Returns its length,
/// and the headers of the response.
fn save(api: &ApiClient, server: &Url, target: &str, args: &ExportArgs) -> Result<(u64, HeaderMap), ApiClientError> {
    let mut partial = args.output.clone().into_os_string();
    partial.push(format!(".{}.part", std::process::id()));
    let unwritable = |error| ApiClientError::Refused(format!("cannot write {}: {error}", args.output.display()));
    let mut file = File::create_new(&partial).map_err(unwritable)?;
    let (mut bar, mut written) = (None, 0);
    let downloaded = api.download(server, target, |headers, bytes| {
        file.write_all(bytes).map_err(unwritable)?;
        written += bytes.len() as u64;
        let bar = bar.get_or_insert_with(|| ProgressBar::new("Exporting", content_length(headers).unwrap_or(0), size));
        bar.advance(bytes.len() as u64);
        Ok(())
    });
    let synced =
        downloaded.and_then(|headers| weft_base::sys::fs::sync_file(&file).map(|()| headers).map_err(unwritable));
    drop(file);
    let saved = synced.and_then(|headers| fs::rename(&partial, &args.output).map(|()| headers).map_err(unwritable));
    if saved.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_file(&partial);
    }
    saved.map(|headers| (written, headers))
}

fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Finds the playback server of the node at `--api`.
pub(super) fn playback_server(api: &ApiClient) -> Result<Url, ApiClientError> {
    let (config, mut url): (Value, _) = (api.get("/v3/config/global/get")?, api.url()?);
    let refuse = |why: &str| ApiClientError::Refused(format!("{why}, or name a playback server with --playback"));
    if config["playback"] != true {
        return Err(refuse("playback is off on this node: set `playback: yes`"));
    }
    let is_encrypted = config["playbackEncryption"] == true;
    if url.scheme() == "https" && !is_encrypted && local_node::address(&url).is_none() {
        return Err(refuse(
            "this node's playback server would get your credentials unencrypted: set `playbackEncryption: yes`",
        ));
    }
    let port = config["playbackAddress"].as_str().and_then(|address| address.rsplit(':').next()?.parse::<u16>().ok());
    let port = port.filter(|port| *port > 0).ok_or_else(|| refuse("`playbackAddress` has no fixed port: set one"))?;
    // Neither can fail for an HTTP URL.
    let _ = (url.set_scheme(if is_encrypted { "https" } else { "http" }), url.set_port(Some(port)));
    url.set_path("");
    Ok(url)
}
