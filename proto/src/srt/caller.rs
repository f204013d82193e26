//! The caller's side of the handshake (section 4.3.1).

use core::net::IpAddr;
use core::time::Duration;

use super::Rejection;
use super::connection::{Agreement, LinkOptions, SrtConnection};
use super::handshake::{CONCLUSION, INDUCTION, Latencies, MAGIC, SrtHandshake};
use super::keys::{SrtCrypto, SrtKeys};
use super::packet::{Envelope, SrtHeader, SrtPacketKind, control};
use crate::time::Now;

/// How often an unanswered handshake is repeated, as in libsrt.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// The socket type in an induction, which has the format of UDT version 4.
const UDT_DATAGRAM: u16 = 2;

/// The settings of a call.
#[derive(Clone)]
pub struct CallerOptions {
    /// The settings that both roles have.
    pub link: LinkOptions,
    /// The stream id; may be empty.
    pub stream_id: String,
    /// The size of the AES key: 16, 24 or 32.
    pub key_bytes: usize,
}

/// A call in progress. It has no deadline of its own.
pub struct Caller {
    options: CallerOptions,
    peer: IpAddr,
    request: SrtHandshake,
    keys: Option<SrtKeys>,
    started: Now,
    send_at: Now,
}

impl Caller {
    /// Starts a call to a listener at `peer`.
    pub fn new(options: CallerOptions, peer: IpAddr, crypto: &'static dyn SrtCrypto, now: Now) -> Self {
        let random = || {
            let mut bytes = [0; 4];
            crypto.fill_random(&mut bytes);
            u32::from_be_bytes(bytes)
        };
        let fixed =
            SrtHandshake::new(INDUCTION, SrtConnection::socket_id_from(random()), random() >> 1, options.link.mtu());
        let request = SrtHandshake { version: 4, extension: UDT_DATAGRAM, ..fixed };
        let passphrase = Some(&options.link.passphrase).filter(|passphrase| !passphrase.is_empty());
        let keys = passphrase.map(|passphrase| SrtKeys::generate(crypto, passphrase, options.key_bytes));
        Self { options, peer, request, keys, started: now, send_at: now }
    }

    /// The handshake to send, if one is due.
    pub fn poll_transmit(&mut self, now: Now) -> Option<Vec<u8>> {
        (self.send_at <= now).then(|| {
            self.send_at = now.after(REPEAT_INTERVAL);
            let envelope = Envelope { timestamp: now.since(self.started).as_micros() as u32, destination: 0 };
            self.request.packet(envelope, self.peer, true)
        })
    }

    /// When [`Self::poll_transmit`] is due.
    pub const fn next_timeout(&self) -> Now {
        self.send_at
    }

    /// Handles a datagram from the listener. Returns the connection once it is established.
    pub fn handle_datagram(&mut self, datagram: &[u8], now: Now) -> Result<Option<SrtConnection>, Rejection> {
        let Some((header, body)) = SrtHeader::parse(datagram) else { return Ok(None) };
        let is_own = header.destination == self.request.socket_id
            && matches!(header.kind, SrtPacketKind::Control { kind: control::HANDSHAKE, .. });
        let Some(response) = SrtHandshake::parse(body).filter(|_| is_own) else { return Ok(None) };
        if let Some(rejection) = response.rejection() {
            return Err(rejection);
        }
        match (self.request.kind, response.kind) {
            (INDUCTION, INDUCTION) if response.version < 5 || response.extension != MAGIC => Err(Rejection::VERSION),
            (INDUCTION, INDUCTION) => {
                self.conclude(response.cookie);
                self.send_at = now;
                Ok(None)
            }
            (CONCLUSION, CONCLUSION) => self.connect(&response, header.timestamp, now).map(Some),
            _ => Ok(None),
        }
    }

    fn conclude(&mut self, cookie: u32) {
        let SrtHandshake { socket_id, initial_sequence, mtu, .. } = self.request;
        let latency = self.options.link.latency;
        self.request = SrtHandshake {
            encryption: self.keys.as_ref().map_or(0, |keys| keys.key_bytes() as u16 / 8),
            cookie,
            latencies: Some(Latencies { receiving: latency, sending: latency }),
            key_material: self.keys.as_ref().map(SrtKeys::message),
            stream_id: self.options.stream_id.clone(),
            ..SrtHandshake::new(CONCLUSION, socket_id, initial_sequence, mtu)
        };
    }

    fn connect(&mut self, response: &SrtHandshake, timestamp: u32, now: Now) -> Result<SrtConnection, Rejection> {
        let latencies = self.options.link.negotiate(Agreement::check(response)?);
        if !response.filter.is_empty() {
            return Err(Rejection::FILTER);
        }
        // A listener that has the passphrase echoes the key material. Others send a status word.
        match (&self.request.key_material, &response.key_material) {
            (sent, echoed) if sent == echoed => {}
            (Some(_), Some(status)) if status[..] != NO_SECRET => return Err(Rejection::BAD_SECRET),
            _ => return Err(Rejection::UNSECURE),
        }
        let agreement = Agreement {
            direction: self.options.link.direction,
            socket_id: self.request.socket_id,
            peer_socket_id: response.socket_id,
            initial_sequence: self.request.initial_sequence,
            mtu: self.request.mtu.min(response.mtu),
            peer_window: response.flow_window,
            latencies,
            has_fec: false,
            started: self.started,
            peer_clock: (timestamp, now),
        };
        Ok(SrtConnection::new(&agreement, self.keys.take(), Vec::new(), now))
    }
}

/// The status of a listener without a passphrase, as a little-endian word.
const NO_SECRET: [u8; 4] = [3, 0, 0, 0];
