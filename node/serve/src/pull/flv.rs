//! Sources that deliver FLV tags.

use tracing::warn;
use weft_cluster::path::EndReason;
use weft_media::ingress::flv::{FlvIngress, FlvIngressError};
use weft_proto::time::Now;

use super::{PullContext, SourceEnd};

/// Publishes the tags that the ingress has, and claims the path once the tracks are known.
pub async fn advance(pull: &PullContext, ingress: &mut FlvIngress, now: Now) -> Result<(), SourceEnd> {
    let source = pull.config.kind.name;
    while let Some(codec) = ingress.take_foreign() {
        warn!(path = %pull.path, source, codec, "skipping a track: its codec is not supported");
    }
    if let Some(parse_errors) = ingress.take_parse_errors() {
        warn!(path = %pull.path, source, "{parse_errors}");
    }
    while let Some(tracks) = ingress.advance(now)? {
        ingress.begin(pull.claim(tracks).await?);
    }
    Ok(())
}

impl From<FlvIngressError> for SourceEnd {
    fn from(error: FlvIngressError) -> Self {
        match error {
            FlvIngressError::Replaced => Self::Fabric(EndReason::Replaced),
            FlvIngressError::TooManyTrackChanges => Self::Server("the server's tracks change too often".into()),
        }
    }
}
