//! Checks that ffmpeg can encode. A running node's own trial counts, because its service may hide a GPU from it.

use weft_config::Config;
use weft_media::transcode::{EncoderStatus, choose_encoder};

use super::{CheckStatus, Diagnosis};
use crate::cli::client::ApiClient;

/// In a cluster, `transcode` may have been set through the API, so a missing ffmpeg is at least noted.
pub(super) fn check(config: &Config, node: Option<&ApiClient>) -> Vec<Diagnosis> {
    let reported = node.and_then(|api| api.get::<EncoderStatus>("/v3/transcoding/encoder").ok());
    let reported = reported.filter(|status| status.encoder.is_some() || !status.errors.is_empty());
    let is_needed = (reported.is_some() || config.paths.has_transcoding()) && config.transcoder.encoder != "none";
    let place = if reported.is_some() { "in the running node" } else { "in this shell" };
    let Some(EncoderStatus { encoder, errors }) = reported.or_else(|| try_here(config)) else { return Vec::new() };
    let why = errors.join("; ");
    match encoder {
        Some(encoder) if config.transcoder.encoder != "auto" && !errors.is_empty() => {
            vec![(CheckStatus::Warning, format!("{encoder} stands in, because {why}"))]
        }
        Some(encoder) => {
            let mut found = vec![(CheckStatus::Ok, format!("ffmpeg encodes with {encoder} {place}"))];
            if is_needed {
                found.extend(errors.into_iter().map(|error| (CheckStatus::Note, error)));
            }
            found
        }
        None if is_needed => vec![(CheckStatus::Warning, format!("this node cannot transcode: {why}"))],
        None => vec![(CheckStatus::Note, format!("only `transcode` needs ffmpeg, which this node cannot use: {why}"))],
    }
}

fn try_here(config: &Config) -> Option<EncoderStatus> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    Some(runtime.block_on(choose_encoder(&config.transcoder)).into())
}
