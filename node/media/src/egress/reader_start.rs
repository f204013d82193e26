//! Chooses how a reader starts from its client library, because clients do not say whether they display or analyze.
//!
//! | client | behavior | start |
//! |---|---|---|
//! | libavformat (ffmpeg, ffplay, mpv, OpenCV, PyAV, Home Assistant, Frigate) | derives the frame rate from the spacing of the first frames | a GOP up to 2 s old keeps its timestamps; of an older one, only the probed frames keep their spacing |
//! | GStreamer | does not tolerate early data: original timestamps break recordings | the latest GOP, with timestamps compressed to the live edge |
//! | others | unknown | as for GStreamer |
//!
//! `?start=` in the URL or the path's `readerStart` overrides the choice: `whole`, `quick` or `live`.

use std::time::Duration;

use weft_cluster::stream::{Join, Start, Times};

/// Recorders get a GOP of this age with its timestamps, and viewers lag by that much: the usual two seconds, and jitter.
const WHOLE_GOP_MAX: Duration = Duration::from_millis(2_100);

/// The media library that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientLibrary {
    /// libavformat.
    Libavformat,
    /// Any other or unknown library.
    Other,
}

impl ClientLibrary {
    /// Detects the library from an RTSP `User-Agent` header.
    pub fn from_user_agent(agent: &str) -> Self {
        if agent.contains("Lavf") || agent.contains("mpv") { Self::Libavformat } else { Self::Other }
    }

    /// Returns the join options. `pace` limits the burst, in bytes per second, on transports
    /// without congestion control.
    pub const fn join(self, pace: Option<u32>) -> Join {
        let times = match self {
            Self::Libavformat => Times::Probed { whole: WHOLE_GOP_MAX },
            Self::Other => Times::Squeezed,
        };
        Join { from: Start::NewestGroup, times, pace }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_library_from_user_agent() {
        for (agent, expected) in [
            ("Lavf59.27.100", ClientLibrary::Libavformat),
            ("libmpv", ClientLibrary::Libavformat),
            ("GStreamer/1.22.0", ClientLibrary::Other),
            ("LibVLC/3.0.18 (LIVE555 Streaming Media v2016.11.28)", ClientLibrary::Other),
            ("", ClientLibrary::Other),
        ] {
            assert_eq!(ClientLibrary::from_user_agent(agent), expected, "{agent}");
        }
    }
}
