//! How a reader begins, by what it is made with: nobody says whether he shows pictures or measures them.
//!
//! | client | what it needs | what it gets |
//! |---|---|---|
//! | libavformat (ffmpeg, ffplay, OpenCV, PyAV, Home Assistant, Frigate) | looks at 29 frames before it gives any, and takes their distances for the rate | a group of up to 2 s whole, with its true times; an older one shown again, its first 1.24 s at once |
//! | mpv | stays behind for ever by what it began with | each group shown again, its first 1.24 s at once |
//! | GStreamer | bears nothing ahead of its time: recordings fail with true times, and its clock moves when a group is shown again | the newest group at once, squeezed to the live edge |
//! | others | not known | the same |
//!
//! `?start=` in the URL, or `readerStart` of the path, chooses another way: `whole`, `quick`, `live`.

use std::time::Duration;

use weft_cluster::stream::{Join, ReplayOptions, Start, StartMode, Times};
use weft_proto::query::parameter;

/// What libavformat looks at before it gives the first picture, at 25 a second, and a little more.
const LOOKED_AT: Duration = Duration::from_millis(1_240);

/// The usual distance of keyframes. Who records misses nothing of it; who only looks is behind by no more.
const WHOLE: Duration = Duration::from_secs(2);

/// What is known of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientLibrary {
    /// With libavformat.
    Libavformat,
    /// As mpv, which is made with it too.
    Mpv,
    /// Otherwise.
    Otherwise,
}

impl ClientLibrary {
    /// By the `User-Agent` of RTSP.
    pub fn by(agent: &str) -> Self {
        let has = |name: &str| agent.contains(name);
        match () {
            () if has("mpv") => Self::Mpv,
            () if has("Lavf") => Self::Libavformat,
            () => Self::Otherwise,
        }
    }

    /// How it joins. `query`: of the URL; `pace`: bytes a second that a burst may have, where the transport does not pace itself.
    pub fn join(self, query: &str, pace: Option<u32>) -> Join {
        let times = match self {
            Self::Libavformat => Times::Replayed(ReplayOptions { ahead: LOOKED_AT, whole: WHOLE }),
            Self::Mpv => Times::Replayed(ReplayOptions { ahead: LOOKED_AT, whole: Duration::ZERO }),
            Self::Otherwise => Times::Squeezed,
        };
        let requested = parameter(query, "start").and_then(StartMode::named).unwrap_or_default();
        Join { from: Start::NewestGroup, times, pace }.beginning(requested)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_known_by_what_they_are_made_with() {
        for (agent, made) in [
            ("Lavf59.27.100", ClientLibrary::Libavformat),
            ("libmpv", ClientLibrary::Mpv),
            ("GStreamer/1.22.0", ClientLibrary::Otherwise),
            ("LibVLC/3.0.18 (LIVE555 Streaming Media v2016.11.28)", ClientLibrary::Otherwise),
            ("", ClientLibrary::Otherwise),
        ] {
            assert_eq!(ClientLibrary::by(agent), made, "{agent}");
        }
    }

    #[test]
    fn who_asks_for_another_beginning_gets_it() {
        let join = |query| ClientLibrary::Libavformat.join(query, None);
        assert_eq!(join("user=a&start=quick").times, Times::Squeezed);
        assert_eq!(join("start=live").from, Start::Live);
        assert_eq!(join("start=nonsense"), join(""));
        assert_ne!(join("start=whole"), join(""));
    }
}
