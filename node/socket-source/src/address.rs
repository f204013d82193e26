//! The URL of a source that listens.

use std::net::IpAddr;
use std::path::PathBuf;

use percent_encoding::percent_decode_str;

/// Where a source listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ListenAddress {
    Udp(UdpAddress),
    /// The file of a Unix stream socket.
    Unix(PathBuf),
}

/// A UDP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UdpAddress {
    /// A local address, a multicast group or a name; empty for all addresses.
    pub(super) host: String,
    pub(super) port: u16,
    /// `interface`: the name of the network interface to receive on.
    pub(super) interface: Option<String>,
    /// `source`: the only sender that is accepted.
    pub(super) sender: Option<IpAddr>,
}

impl ListenAddress {
    /// Parses a URL. Unknown parameters are ignored, because URLs are often copied from ffmpeg commands.
    pub(super) fn parse(url: &str) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        if scheme.starts_with("unix") {
            let file = percent_decode_str(place).decode_utf8_lossy();
            let has_file = !file.is_empty();
            return has_file
                .then(|| Self::Unix(file.as_ref().into()))
                .ok_or_else(|| "the URL names no socket file".into());
        }
        // VLC writes `udp://@group:port`.
        let (host, port) = place.trim_start_matches('@').trim_end_matches('/').rsplit_once(':').unwrap_or_default();
        let port = port.parse().ok().filter(|port| *port != 0);
        let port = port.ok_or("the URL needs an address and a port, as in `udp+mpegts://238.0.0.1:1234`")?;
        let parameter =
            |name| url::form_urlencoded::parse(query.as_bytes()).find(|(own, _)| own == name).map(|it| it.1);
        let sender = parameter("source").map(|text| text.parse::<IpAddr>()).transpose();
        Ok(Self::Udp(UdpAddress {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            interface: parameter("interface").map(Into::into),
            sender: sender.map_err(|_| "the URL's `source` parameter expects an IP address")?,
        }))
    }

    /// Whether the URL itself keeps strangers out. Multicast does not cross the internet, although its senders often have
    /// public addresses.
    pub(super) fn limits_senders(&self) -> bool {
        let Self::Udp(udp) = self else { return true };
        udp.sender.is_some() || udp.host.parse::<IpAddr>().is_ok_and(|host| host.is_multicast())
    }

    /// The address, if it is one that a particular machine has.
    pub(super) fn unicast(&self) -> Option<IpAddr> {
        let Self::Udp(udp) = self else { return None };
        udp.host.parse::<IpAddr>().ok().filter(|address| !address.is_multicast() && !address.is_unspecified())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed() {
        let (host, interface, sender) = ("238.0.0.1".into(), Some("eth1".into()), Some([192, 0, 2, 1].into()));
        assert_eq!(
            ListenAddress::parse("udp://@238.0.0.1:1234?interface=eth1&pkt_size=1316&source=192.0.2.1"),
            Ok(ListenAddress::Udp(UdpAddress { host, port: 1234, interface, sender }))
        );
        assert_eq!(ListenAddress::parse("unix+rtp:///run/a%20b"), Ok(ListenAddress::Unix("/run/a b".into())));
        for url in ["udp://238.0.0.1", "udp://:0", "udp://:1?source=camera", "unix+mpegts://"] {
            assert!(ListenAddress::parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn only_unicast_addresses_are_local() {
        let local = |url| ListenAddress::parse(url).unwrap().unicast().map(|address| address.to_string());
        assert_eq!(local("udp+rtp://192.0.2.7:5004").as_deref(), Some("192.0.2.7"));
        assert_eq!(local("udp://[2001:db8::1]:1").as_deref(), Some("2001:db8::1"));
        assert_eq!(
            ["udp://:1", "udp://0.0.0.0:1", "udp://238.0.0.1:1", "unix+rtp://a"].map(local),
            [const { None }; 4]
        );
    }
}
