//! The listener's side of the handshake (section 4.3.1).

use core::net::IpAddr;

use super::connection::{Agreement, LinkOptions, SrtConnection};
use super::handshake::{CONCLUSION, INDUCTION, Latencies, MAGIC, REJECTION_BASE, SrtHandshake};
use super::keys::{SrtCrypto, SrtKeys};
use super::packet::{Envelope, SrtHeader, SrtPacketKind, control};
use super::{DATAGRAM_BYTES_MAX, Rejection};
use crate::time::Now;

/// The meaning of a datagram at a listening port.
#[derive(Debug)]
pub enum ListenerInput {
    /// It belongs to the connection with this socket id.
    Connection(u32),
    /// An induction. Send this response, which is no larger, and keep no state.
    Reply(Vec<u8>),
    /// A conclusion from a caller that has proved its address. Callers repeat it until they get a response.
    Call(Box<IncomingCall>),
}

/// A caller that waits to be accepted or rejected.
#[derive(Clone, Debug)]
pub struct IncomingCall {
    request: SrtHandshake,
    peer: IpAddr,
    timestamp: u32,
    arrived: Now,
}

impl ListenerInput {
    /// Returns `None` for a datagram that must be ignored. `cookies` returns the peer's current and previous cookie,
    /// which only a host at its address may know.
    pub fn parse(datagram: &[u8], peer: IpAddr, now: Now, cookies: impl FnOnce() -> [u32; 2]) -> Option<Self> {
        let (header, body) = SrtHeader::parse(datagram).filter(|_| datagram.len() <= DATAGRAM_BYTES_MAX)?;
        if !matches!(header.kind, SrtPacketKind::Control { kind: control::HANDSHAKE, .. }) {
            return Some(Self::Connection(header.destination));
        }
        let call =
            IncomingCall { request: SrtHandshake::parse(body)?, peer, timestamp: header.timestamp, arrived: now };
        match call.request.kind {
            INDUCTION => {
                let response = SrtHandshake { extension: MAGIC, cookie: cookies()[0], ..call.response(INDUCTION) };
                Some(Self::Reply(call.packet(&response)))
            }
            CONCLUSION if cookies().contains(&call.request.cookie) => Some(Self::Call(Box::new(call))),
            _ => None,
        }
    }
}

impl IncomingCall {
    /// The stream id; empty if the caller sent none.
    pub fn stream_id(&self) -> &str {
        &self.request.stream_id
    }

    /// Tells this call from others at the same address: the caller's socket id and its initial sequence number.
    pub const fn identity(&self) -> (u32, u32) {
        (self.request.socket_id, self.request.initial_sequence)
    }

    /// Checks what does not depend on the path.
    pub fn check(&self) -> Result<(), Rejection> {
        self.latencies().map(drop)
    }

    fn latencies(&self) -> Result<Latencies, Rejection> {
        if self.request.version != 5 {
            return Err(Rejection::VERSION);
        }
        Agreement::check(&self.request)
    }

    /// The datagram that refuses the call.
    pub fn reject(&self, rejection: Rejection) -> Vec<u8> {
        self.packet(&self.response(REJECTION_BASE + rejection.0))
    }

    /// Checks the passphrase and negotiates the connection. Nothing is sent until [`SrtConnection::respond`].
    pub fn accept(
        &self,
        options: &LinkOptions,
        socket_id: u32,
        crypto: &'static dyn SrtCrypto,
        now: Now,
    ) -> Result<SrtConnection, Rejection> {
        let wanted = self.latencies()?;
        let keys = match (options.passphrase.as_str(), &self.request.key_material) {
            ("", None) => None,
            ("", Some(_)) | (_, None) => return Err(Rejection::UNSECURE),
            (passphrase, Some(message)) => Some(SrtKeys::receive(crypto, passphrase, message)?),
        };
        let latencies = options.negotiate(wanted);
        let mtu = options.mtu().min(self.request.mtu);
        let response = SrtHandshake {
            encryption: keys.as_ref().map_or(0, |keys| keys.key_bytes() as u16 / 8),
            socket_id,
            mtu,
            latencies: Some(latencies),
            key_material: self.request.key_material.clone(),
            filter: self.request.filter.clone(),
            ..self.response(CONCLUSION)
        };
        let agreement = Agreement {
            direction: options.direction,
            socket_id,
            peer_socket_id: self.request.socket_id,
            initial_sequence: self.request.initial_sequence,
            mtu,
            peer_window: self.request.flow_window,
            latencies,
            has_fec: !self.request.filter.is_empty(),
            started: now,
            peer_clock: (self.timestamp, self.arrived),
        };
        Ok(SrtConnection::new(&agreement, keys, self.packet(&response), now))
    }

    fn response(&self, kind: u32) -> SrtHandshake {
        let SrtHandshake { socket_id, initial_sequence, mtu, cookie, .. } = self.request;
        SrtHandshake { cookie, ..SrtHandshake::new(kind, socket_id, initial_sequence, mtu) }
    }

    fn packet(&self, response: &SrtHandshake) -> Vec<u8> {
        response.packet(Envelope { timestamp: 0, destination: self.request.socket_id }, self.peer, false)
    }
}
