//! The settings of an SRT connection.

use std::time::Duration;

use weft_config::KeySet;
use weft_proto::srt::{BandwidthOptions, LinkOptions, SrtDirection};

/// The shortest idle timeout. Peers send a keep-alive once a second.
const IDLE_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The settings of a connection on a path with these keys.
pub(super) fn link_options(keys: &KeySet, direction: SrtDirection, datagram_bytes_max: usize) -> LinkOptions {
    let passphrase = if direction == SrtDirection::Receive { "srtPublishPassphrase" } else { "srtReadPassphrase" };
    LinkOptions {
        direction,
        latency: keys.duration("srtLatency"),
        passphrase: keys.text(passphrase),
        datagram_bytes_max,
    }
}

/// A sender's rate: the options of its URL or stream id, with the path's overhead as the default.
pub(super) fn bandwidth(keys: &KeySet, given: BandwidthOptions) -> BandwidthOptions {
    BandwidthOptions {
        overhead_percent: given.overhead_percent.or_else(|| keys.int("srtOverhead").try_into().ok()),
        ..given
    }
}

pub(super) fn idle_timeout(keys: &KeySet, read_timeout: Duration) -> Duration {
    Some(keys.duration("srtIdleTimeout")).filter(|own| !own.is_zero()).unwrap_or(read_timeout).max(IDLE_TIMEOUT_MIN)
}
