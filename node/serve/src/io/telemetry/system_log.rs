//! Sends records to syslog or journald, one datagram each.

use std::fmt::Write as _;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::time::{Duration, Instant};

use tracing::Level;
use weft_base::clock::rfc3339_millis;
use weft_base::sys::log_socket::LogSocket;
use weft_base::sys::machine;
use weft_base::text::sanitize;

use super::lines::{self, LogRecord};

/// A syslog server on another host.
pub(super) struct RemoteSyslog {
    address: String,
    host_name: String,
    /// The result of the last DNS lookup.
    route: Option<(Instant, io::Result<(UdpSocket, SocketAddr)>)>,
}

impl RemoteSyslog {
    pub(super) fn new(address: &str) -> Self {
        Self { address: address.to_owned(), host_name: machine::host_name(), route: None }
    }

    /// RFC 5424 over UDP (RFC 5426).
    pub(super) fn send(&mut self, name: &str, record: &LogRecord, body: &str) -> io::Result<()> {
        let (time, pid) = (rfc3339_millis(record.time), std::process::id());
        let message = format!("<{}>1 {time} {} {name} {pid} - - {body}", priority(record.level), self.host_name);
        self.route.take_if(|(at, _)| at.elapsed() > RESOLVE_EVERY);
        match &self.route.get_or_insert_with(|| (Instant::now(), route(&self.address))).1 {
            Ok((socket, to)) => socket.send_to(message.as_bytes(), to).map(drop),
            Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", self.address))),
        }
    }
}

/// Sends in RFC 3164 format, which every local daemon accepts. The daemon adds the time and host.
pub(super) fn send_syslog(socket: &LogSocket, name: &str, level: Level, body: &str) -> io::Result<()> {
    socket.send(format!("<{}>{name}[{}]: {body}", priority(level), std::process::id()).as_bytes())
}

/// Sends in journald's native protocol. Values contain no line breaks, so the binary form is never needed.
pub(super) fn send_journal(socket: &LogSocket, name: &str, record: &LogRecord) -> io::Result<()> {
    let (message, severity) = (lines::body(&record.fields), severity(record.level));
    let mut entry = format!("MESSAGE={message}\nPRIORITY={severity}\nSYSLOG_IDENTIFIER={name}\n");
    for (field, value) in record.fields.iter() {
        let value = value.as_str().map_or_else(|| value.to_string(), sanitize);
        let _ = writeln!(entry, "WEFT_{}={value}", field.to_ascii_uppercase().replace('.', "_"));
    }
    socket.send(entry.as_bytes())
}

fn route(address: &str) -> io::Result<(UdpSocket, SocketAddr)> {
    let to = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let any = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    Ok((UdpSocket::bind(SocketAddr::new(any, 0))?, to))
}

/// Returns the priority value for the `daemon` facility (RFC 5424 section 6.2.1).
fn priority(level: Level) -> u8 {
    3 * 8 + severity(level)
}

fn severity(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    }
}

/// How often the address is resolved again. A containerized collector gets a new address when it restarts.
const RESOLVE_EVERY: Duration = Duration::from_secs(30);
