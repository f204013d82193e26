//! The HLS server's settings.

use std::sync::Arc;

use weft_config::KeySet;
use weft_config::protocols::hls::{segment_count, variant};
use weft_proto::hls::WindowLimits;
use weft_serve::auth::constant_time_eq;
use weft_serve::server::Sockets;
use weft_web::PortRules;

use super::segments::MuxerConfig;

/// The server's settings.
#[derive(Clone)]
pub struct Settings {
    /// The pages and proxies that the port trusts.
    pub(super) rules: Arc<PortRules>,
    /// The bearer token with which a CDN authenticates; empty if disabled.
    cdn_secret: String,
    /// Whether the page may reach recordings through this server.
    pub(super) passes_playback: bool,
    pub(super) muxer: MuxerConfig,
}

impl Settings {
    pub(super) fn of(keys: &KeySet, sockets: &Sockets) -> Self {
        Self {
            rules: PortRules::of(keys, "hlsAllowOrigins", sockets),
            cdn_secret: keys.text("hlsCDNSecret"),
            passes_playback: keys.bool("hlsPlayback"),
            muxer: MuxerConfig {
                variant: variant(keys),
                window: WindowLimits { listed: segment_count(keys) },
                segment_duration: keys.duration("hlsSegmentDuration"),
                segment_bytes_max: usize::try_from(keys.size("hlsSegmentMaxSize")).unwrap_or(usize::MAX),
                close_after: (!keys.bool("hlsAlwaysRemux")).then(|| keys.duration("hlsMuxerCloseAfter")),
                directory: Some(keys.path("hlsDirectory")).filter(|folder| !folder.as_os_str().is_empty()),
            },
        }
    }

    /// Whether an `Authorization` header has the CDN's secret.
    pub(super) fn is_cdn(&self, authorization: Option<&str>) -> bool {
        let Some(shown) = authorization.and_then(|value| value.strip_prefix("Bearer ")) else { return false };
        !self.cdn_secret.is_empty() && constant_time_eq(shown.as_bytes(), self.cdn_secret.as_bytes())
    }
}
