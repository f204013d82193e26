//! The options in an `srt://` URL, with the names and units of `srt-live-transmit`.

use core::time::Duration;

use super::PASSPHRASE_BYTES;
use crate::limits::SRT_STREAM_ID_BYTES_MAX;
use crate::query::query_value;

/// The latency of SRT implementations unless configured.
pub const DEFAULT_LATENCY: Duration = Duration::from_millis(120);

/// libsrt's default for `oheadbw`.
pub(super) const DEFAULT_OVERHEAD_PERCENT: u32 = 25;

/// The highest sending rate, in bytes per second: 1 Gbit/s, as in libsrt.
pub(super) const BANDWIDTH_MAX: u32 = 125_000_000;

/// The lowest `maxbw`: 100 kbit/s. A lower one was meant in another unit.
const BANDWIDTH_MIN: i64 = 12_500;

/// How fast a sender may send, including retransmissions and headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BandwidthOptions {
    /// `maxbw`: a fixed rate in bytes per second. Without it, the rate follows that of the stream.
    pub max: Option<u32>,
    /// `oheadbw`: the percentage that is added to the stream's rate.
    pub overhead_percent: Option<u32>,
}

/// A parsed URL.
#[derive(Clone, PartialEq, Eq)]
pub struct SrtUrlOptions {
    /// The host, without brackets. A listener on all addresses has none.
    pub host: String,
    /// The port.
    pub port: u16,
    /// `mode=listener`, or no host.
    pub is_listener: bool,
    /// `streamid`.
    pub stream_id: String,
    /// `passphrase`; empty for no encryption.
    pub passphrase: String,
    /// `pbkeylen`.
    pub key_bytes: usize,
    /// `latency` or `rcvlatency`, in milliseconds.
    pub latency: Option<Duration>,
    /// `maxbw` and `oheadbw`.
    pub bandwidth: BandwidthOptions,
}

/// An invalid URL. The message states the expected form, and quotes no part of the URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid SRT URL: {0}")]
pub struct SrtUrlError(&'static str);

impl BandwidthOptions {
    /// Reads the options in a query. A `maxbw` of 0 or -1 sets no fixed rate.
    pub fn parse(query: &str) -> Result<Self, SrtUrlError> {
        let number = |name| query_value(query, name).map(|text| text.parse::<i64>());
        let max = match number("maxbw") {
            None | Some(Ok(-1 | 0)) => None,
            Some(Ok(rate @ BANDWIDTH_MIN..)) => Some(rate.min(BANDWIDTH_MAX.into()) as u32),
            Some(_) => return Err(SrtUrlError("`maxbw` must be in bytes per second, at least 12500")),
        };
        let overhead_percent = match number("oheadbw") {
            None => None,
            Some(Ok(percent @ 5..=1_000)) => Some(percent as u32),
            Some(_) => return Err(SrtUrlError("`oheadbw` must be a percentage from 5 to 1000")),
        };
        Ok(Self { max, overhead_percent })
    }
}

impl SrtUrlOptions {
    /// Parses a URL. A `#` starts no fragment, because standard stream ids begin with one. Other options are ignored.
    pub fn parse(url: &str) -> Result<Self, SrtUrlError> {
        let rest = url.strip_prefix("srt://").ok_or(SrtUrlError("it must start with `srt://`"))?;
        let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
        let address = authority.trim_end_matches('/').rsplit_once(':');
        let address = address.and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
        let (host, port) = address.ok_or(SrtUrlError("it needs a port, as in `srt://host:8890`"))?;
        // Passphrases and tokens may contain a plus sign, which other tools do not take for a space.
        let query = query.replace('+', "%2B");
        let value = |name| query_value(&query, name);
        let is_listener = match value("mode").as_deref() {
            None => host.is_empty(),
            Some("listener" | "server") => true,
            Some("caller" | "client") if !host.is_empty() => false,
            Some(_) => return Err(SrtUrlError("`mode` must be `listener`, or `caller` with a host")),
        };
        let key_bytes = match value("pbkeylen").as_deref() {
            None | Some("0" | "16") => 16,
            Some("24") => 24,
            Some("32") => 32,
            Some(_) => return Err(SrtUrlError("`pbkeylen` must be 16, 24 or 32")),
        };
        let millis = value("rcvlatency").or_else(|| value("latency")).map(|text| text.parse::<u16>()).transpose();
        let millis = millis.map_err(|_| {
            SrtUrlError("`latency` must be in milliseconds, at most 65535; ffmpeg and OBS count microseconds")
        })?;
        let (stream_id, passphrase) = (value("streamid").unwrap_or_default(), value("passphrase").unwrap_or_default());
        if stream_id.len() > SRT_STREAM_ID_BYTES_MAX {
            return Err(SrtUrlError("`streamid` may have 512 bytes at most"));
        }
        if !passphrase.is_empty() && !PASSPHRASE_BYTES.contains(&passphrase.len()) {
            return Err(SrtUrlError("`passphrase` must have 10 to 79 characters"));
        }
        let latency = millis.map(|millis| Duration::from_millis(millis.into()));
        let bandwidth = BandwidthOptions::parse(&query)?;
        Ok(Self { host: host.to_owned(), port, is_listener, stream_id, passphrase, key_bytes, latency, bandwidth })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caller_options() {
        let url = "srt://[::1]:9000/?streamid=#!::r=a,m=request&passphrase=a+b%26cdefghi&pbkeylen=24&latency=400";
        let url = SrtUrlOptions::parse(url).unwrap();
        assert_eq!((&*url.host, url.port, url.is_listener, url.key_bytes), ("::1", 9000, false, 24));
        assert_eq!((&*url.stream_id, &*url.passphrase), ("#!::r=a,m=request", "a+b&cdefghi"));
        assert_eq!(url.latency, Some(Duration::from_millis(400)));
    }

    #[test]
    fn bandwidth_options() {
        let parse = |query| SrtUrlOptions::parse(&format!("srt://h:1?{query}")).map(|url| url.bandwidth);
        let both = BandwidthOptions { max: Some(750_000), overhead_percent: Some(50) };
        assert_eq!(parse("maxbw=750000&oheadbw=50"), Ok(both));
        assert_eq!(parse("maxbw=99999999999").unwrap().max, Some(BANDWIDTH_MAX));
        for automatic in ["", "maxbw=0", "maxbw=-1"] {
            assert_eq!(parse(automatic), Ok(BandwidthOptions::default()), "{automatic}");
        }
        for invalid in ["maxbw=6", "maxbw=6M", "maxbw=-2", "oheadbw=4", "oheadbw=25%25"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn listener_forms() {
        for url in ["srt://:9000", "srt://10.0.0.1:9000?mode=listener"] {
            assert!(SrtUrlOptions::parse(url).unwrap().is_listener, "{url}");
        }
    }

    #[test]
    fn mistakes() {
        for url in ["h", ":1?mode=caller", "h:1?mode=rendezvous", "h:1?latency=120000", "h:1?passphrase=short"] {
            assert!(SrtUrlOptions::parse(&format!("srt://{url}")).is_err(), "{url}");
        }
    }
}
