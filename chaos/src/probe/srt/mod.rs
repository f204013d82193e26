//! An SRT caller for the probes, on `weft_proto`'s state machine.
//!
//! A URL is written like the others, `srt://USER:PASSWORD@HOST:PORT/PATH?QUERY`, and becomes a stream id in MediaMTX's
//! form. The options `passphrase`, `pbkeylen`, `latency` (in milliseconds) and `kmrefreshrate` apply to the link.

mod crypto;
mod play;
mod reader;
mod record;

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::time::Duration;

use weft_proto::query::parameter;
use weft_proto::srt::{
    Caller, CallerOptions, DATAGRAM_BYTES_MAX, DEFAULT_LATENCY, LinkOptions, SrtConnection, SrtDirection, SrtUrlOptions,
};
use weft_proto::time::Now;

pub use self::play::play;
pub use self::reader::SrtReader;
pub use self::record::{SrtSink, record};
use super::ProbeError;
use super::clock::now_ns;
use super::url::Url;

const LINK_OPTIONS: [&str; 4] = ["passphrase", "pbkeylen", "latency", "kmrefreshrate"];

/// How long the server may be silent, during the handshake or later.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The receive buffer to ask for, which must hold the burst of a whole group.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

/// An established connection on a non-blocking socket.
struct SrtCall {
    socket: UdpSocket,
    link: SrtConnection,
    out: Vec<u8>,
}

impl SrtCall {
    fn open(url: &Url, direction: SrtDirection) -> Result<Self, ProbeError> {
        let failed = |source| ProbeError::Connect { addr: url.authority.clone(), source };
        let peer = url.authority.to_socket_addrs().map_err(failed)?.next();
        let peer = peer.ok_or_else(|| failed(ErrorKind::NotFound.into()))?;
        let refused = |what: String| ProbeError::Session { peer, what };
        let given = SrtUrlOptions::parse(&format!("srt://{}{}", url.authority, url.query));
        let SrtUrlOptions { passphrase, key_bytes, latency, .. } = given.map_err(|error| refused(error.to_string()))?;
        let latency = latency.unwrap_or(DEFAULT_LATENCY);
        let link = LinkOptions { direction, latency, passphrase, datagram_bytes_max: DATAGRAM_BYTES_MAX };
        let options = CallerOptions { link, stream_id: stream_id(url, direction), key_bytes };
        let (socket, started) = (connect(peer).map_err(failed)?, now());
        let (mut caller, mut buffer) = (Caller::new(options, peer.ip(), &crypto::ProbeCrypto, started), [0; 2048]);
        while now().since(started) < TIMEOUT {
            if let Some(handshake) = caller.poll_transmit(now()) {
                socket.send(&handshake).map_err(failed)?;
            }
            let count = match socket.recv(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Err(failed(error)),
                received => received.unwrap_or(0),
            };
            let link = caller.handle_datagram(&buffer[..count], now());
            let Some(mut link) = link.map_err(|rejection| refused(rejection.to_string()))? else { continue };
            let lifetime = parameter(url.query.trim_start_matches('?'), "kmrefreshrate");
            lifetime.and_then(|text| text.parse().ok()).into_iter().for_each(|packets| link.set_key_lifetime(packets));
            socket.set_nonblocking(true).map_err(failed)?;
            return Ok(Self { socket, link, out: Vec::new() });
        }
        Err(failed(ErrorKind::TimedOut.into()))
    }

    /// Sends what is due. Fails once the connection has ended.
    fn transmit(&mut self, now: Now) -> io::Result<()> {
        while self.link.poll_transmit(now, &mut self.out) {
            let sent = self.socket.send(&self.out);
            self.out.clear();
            // A datagram that a full socket drops is retransmitted.
            sent.map(drop).or_else(|error| if error.kind() == ErrorKind::WouldBlock { Ok(()) } else { Err(error) })?;
        }
        if self.link.is_closed() || now.since(self.link.heard_at()) > TIMEOUT {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }
}

impl Drop for SrtCall {
    fn drop(&mut self) {
        self.link.close();
        let _ = self.transmit(now());
    }
}

fn connect(peer: SocketAddr) -> io::Result<UdpSocket> {
    let any = if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0))?;
    socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    socket.set_read_timeout(Some(Duration::from_millis(50)))?;
    socket.connect(peer)?;
    Ok(socket)
}

fn stream_id(url: &Url, direction: SrtDirection) -> String {
    let action = if direction == SrtDirection::Send { "publish" } else { "read" };
    let login = url.user.clone().unwrap_or_else(|| format!(":{}", url.token.as_deref().unwrap_or_default()));
    let is_for_server = |pair: &&str| !LINK_OPTIONS.contains(&pair.split('=').next().unwrap_or_default());
    let query: Vec<&str> = url.query.trim_start_matches('?').split('&').filter(is_for_server).collect();
    format!("{action}:{}:{login}:{}", url.path, query.join("&"))
}

fn now() -> Now {
    Now::from_micros(now_ns() / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_becomes_a_stream_id() {
        let id = |url: &str, direction| stream_id(&url.parse().unwrap(), direction);
        assert_eq!(id("srt://h/a/b", SrtDirection::Receive), "read:a/b:::");
        assert_eq!(id("srt://u:p@h/a?passphrase=0123456789&standby=1", SrtDirection::Send), "publish:a:u:p:standby=1");
    }
}
