//! Client addresses as HTTP proxies report them.

use core::net::{IpAddr, SocketAddr};

/// Parses one element of `X-Forwarded-For`, `X-Real-IP` or `Forwarded` (RFC 7239 section 4). Any port is dropped; Azure's gateways add one.
pub fn parse_hop(element: &str) -> Option<IpAddr> {
    let for_parameter = element.split(';').find_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        name.trim().eq_ignore_ascii_case("for").then_some(value)
    });
    let node = for_parameter.unwrap_or(element).trim().trim_matches('"');
    let without_port = node.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    without_port.or_else(|| Some(node.parse::<SocketAddr>().ok()?.ip())).map(|address| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_formats() {
        for element in [" 192.0.2.9", "192.0.2.9:4711", "::ffff:192.0.2.9", "proto=https;For=192.0.2.9"] {
            assert_eq!(parse_hop(element), Some([192, 0, 2, 9].into()), "{element}");
        }
        for element in ["2001:db8::1", "[2001:db8::1]", "for=\"[2001:db8::1]:4711\""] {
            assert_eq!(parse_hop(element), "2001:db8::1".parse().ok(), "{element}");
        }
        for element in ["", "unknown", "for=_hidden", "by=192.0.2.9", "localhost"] {
            assert_eq!(parse_hop(element), None, "{element}");
        }
    }
}
