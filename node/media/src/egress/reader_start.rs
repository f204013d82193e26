//! Chooses how a reader starts from its client library, because clients do not say whether they display or analyze.
//!
//! | client | behavior | start |
//! |---|---|---|
//! | libavformat (ffmpeg, ffplay, OpenCV, PyAV, Home Assistant, Frigate) | probes 29 frames before it outputs any, and derives the frame rate from their spacing | a GOP up to 2 s old is sent whole with its original timestamps; an older one is replayed, the first 1.24 s in a burst |
//! | mpv | never catches up on its initial delay | the GOP is always replayed, the first 1.24 s in a burst |
//! | GStreamer | does not tolerate early data: original timestamps break recordings, and a replay shifts its clock | the latest GOP in a burst, with timestamps compressed to the live edge |
//! | others | unknown | as for GStreamer |
//!
//! `?start=` in the URL or the path's `readerStart` overrides the choice: `whole`, `quick` or `live`.

use std::time::Duration;

use weft_cluster::stream::{Join, ReplayOptions, Start, StartMode, Times};
use weft_proto::query::parameter;

/// Media that libavformat probes before it outputs the first frame, at 25 fps, plus a margin.
const PROBE_DURATION: Duration = Duration::from_millis(1_240);

/// Recorders get a GOP of this age in full, and viewers lag by no more than this. The typical GOP of two seconds can
/// look older than that, because audio arrives ahead of video.
const WHOLE_GOP_MAX: Duration = Duration::from_millis(2_500);

/// The media library that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientLibrary {
    /// libavformat.
    Libavformat,
    /// mpv, which uses libavformat but buffers differently.
    Mpv,
    /// Any other or unknown library.
    Other,
}

impl ClientLibrary {
    /// Detects the library from an RTSP `User-Agent` header.
    pub fn from_user_agent(agent: &str) -> Self {
        let has = |name: &str| agent.contains(name);
        match () {
            () if has("mpv") => Self::Mpv,
            () if has("Lavf") => Self::Libavformat,
            () => Self::Other,
        }
    }

    /// Returns the join options for a URL's `query`. `pace` limits the burst, in bytes per second, on transports
    /// without congestion control.
    pub fn join(self, query: &str, pace: Option<u32>) -> Join {
        let times = match self {
            Self::Libavformat => Times::Replayed(ReplayOptions { ahead: PROBE_DURATION, whole: WHOLE_GOP_MAX }),
            Self::Mpv => Times::Replayed(ReplayOptions { ahead: PROBE_DURATION, whole: Duration::ZERO }),
            Self::Other => Times::Squeezed,
        };
        let requested = parameter(query, "start").and_then(StartMode::named).unwrap_or_default();
        Join { from: Start::NewestGroup, times, pace }.beginning(requested)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_library_from_user_agent() {
        for (agent, expected) in [
            ("Lavf59.27.100", ClientLibrary::Libavformat),
            ("libmpv", ClientLibrary::Mpv),
            ("GStreamer/1.22.0", ClientLibrary::Other),
            ("LibVLC/3.0.18 (LIVE555 Streaming Media v2016.11.28)", ClientLibrary::Other),
            ("", ClientLibrary::Other),
        ] {
            assert_eq!(ClientLibrary::from_user_agent(agent), expected, "{agent}");
        }
    }

    #[test]
    fn start_parameter_overrides_default() {
        let join = |query| ClientLibrary::Libavformat.join(query, None);
        assert_eq!(join("user=a&start=quick").times, Times::Squeezed);
        assert_eq!(join("start=live").from, Start::Live);
        assert_eq!(join("start=nonsense"), join(""));
        assert_ne!(join("start=whole"), join(""));
    }
}
