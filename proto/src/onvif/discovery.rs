//! WS-Discovery of 2005, as ONVIF uses it: a probe to a multicast group, which cameras answer.

use core::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use super::soap::ENVELOPE;
use super::{ReportedAddress, read_response, shown};
use crate::query;

/// Where probes go.
pub const GROUP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 3702);

const DISCOVERY: &str = "http://schemas.xmlsoap.org/ws/2005/04/discovery";
const ADDRESSING: &str = "http://schemas.xmlsoap.org/ws/2004/08/addressing";

/// The types to ask for, each with its namespace. A camera must match all types of a probe, so each needs its own.
pub const DEVICE_TYPES: [(&str, &str); 2] = [
    ("dn:NetworkVideoTransmitter", r#"xmlns:dn="http://www.onvif.org/ver10/network/wsdl""#),
    ("tds:Device", r#"xmlns:tds="http://www.onvif.org/ver10/device/wsdl""#),
];

/// A camera's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeMatch {
    /// Its device service, on the host that has answered.
    pub address: ReportedAddress,
    /// Its name; may be empty.
    pub name: String,
    /// Its model; may be empty.
    pub model: String,
}

/// Writes a probe for one of [`DEVICE_TYPES`]. `id` is a new UUID.
pub fn probe(id: &str, (name, namespace): (&str, &str)) -> String {
    [
        r#"<?xml version="1.0" encoding="UTF-8"?>"#.to_owned(),
        format!(r#"<s:Envelope xmlns:s="{ENVELOPE}" xmlns:a="{ADDRESSING}" xmlns:d="{DISCOVERY}" {namespace}>"#),
        format!("<s:Header><a:Action>{DISCOVERY}/Probe</a:Action><a:MessageID>urn:uuid:{id}</a:MessageID>"),
        format!("<a:ReplyTo><a:Address>{ADDRESSING}/role/anonymous</a:Address></a:ReplyTo>"),
        "<a:To>urn:schemas-xmlsoap-org:ws:2005:04:discovery</a:To></s:Header>".to_owned(),
        format!("<s:Body><d:Probe><d:Types>{name}</d:Types></d:Probe></s:Body></s:Envelope>"),
    ]
    .concat()
}

impl ProbeMatch {
    /// Reads a datagram. Computers and printers that answer every probe give `None`.
    pub fn read(datagram: &[u8], sender: IpAddr) -> Option<Self> {
        let response = read_response(datagram).ok()?;
        // ipycam 1.3.0 leaves out the enclosing `ProbeMatches`.
        let found = if response.name() == "ProbeMatch" { &response } else { response.child("ProbeMatch")? };
        let [types, scopes, urls] = ["Types", "Scopes", "XAddrs"].map(|name| found.find_text(name).unwrap_or_default());
        (types.contains("NetworkVideoTransmitter") || scopes.contains("onvif://")).then_some(())?;
        let own = format!("//{sender}");
        let mut urls: Vec<&str> = urls.split_whitespace().collect();
        // Cameras have certificates that nobody trusts.
        urls.sort_by_key(|url| (!url.starts_with("http:"), !url.contains(&own)));
        let scope = |name: &str| {
            let prefix = format!("onvif://www.onvif.org/{name}/");
            let value = scopes.split_whitespace().find_map(|scope| scope.strip_prefix(&prefix));
            value.map(|value| shown(&query::decode(value))).unwrap_or_default()
        };
        let address = urls.into_iter().filter_map(ReportedAddress::parse).find(|it| it.scheme.starts_with("http"))?;
        Some(Self { address, name: scope("name"), model: scope("hardware") })
    }
}
