//! DTLS-SRTP (RFC 5764): DTLS (RFC 6347) negotiates the keys, and SRTP (RFC 3711, RFC 7714) protects media with them.
//!
//! DTLS only receives input from addresses that ICE has validated, so that its flights cannot be used for
//! amplification.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use bytes::{Bytes, BytesMut};
use rtc::crypto::{RTCCryptoProvider, default_provider};
use rtc::dtls::config::{ClientAuthType, ConfigBuilder, HandshakeConfig};
use rtc::dtls::crypto::Certificate as Signed;
use rtc::dtls::endpoint::{Endpoint, EndpointEvent};
use rtc::dtls::extension::extension_use_srtp::SrtpProtectionProfile as Offered;
use rtc::shared::TransportProtocol;
use rtc::shared::error::Error;
use rtc::srtp::config::{Config as Keying, LABEL_EXTRACTOR_DTLS_SRTP};
use rtc::srtp::context::Context;
use rtc::srtp::option::{srtcp_replay_protection, srtp_replay_protection};
use rtc::srtp::protection_profile::ProtectionProfile;
use tracing::debug;
use weft_media::srtp::gcm::{PacketIndex, SrtpEncryptor};
use weft_proto::webrtc::description::Fingerprint;

/// In order of preference. All browsers support the first; the last is mandatory (RFC 8827 section 6.5).
const PROFILES: [Offered; 3] =
    [Offered::Srtp_Aead_Aes_128_Gcm, Offered::Srtp_Aead_Aes_256_Gcm, Offered::Srtp_Aes128_Cm_Hmac_Sha1_80];

/// Handshake MTU: small enough for any network, including tunnel overhead.
const FLIGHT_BYTES: usize = 1200;

/// The first wait for the answer to a flight. It doubles with each retry, so a longer one would leave only three tries
/// within `webrtcHandshakeTimeout`.
const FLIGHT_WAIT: Duration = Duration::from_millis(200);

/// Each flight that the peer repeats costs a retry too. The session's timeout ends the handshake earlier.
const FLIGHT_RETRIES_MAX: usize = 32;

/// Replay window in packets: half a second of high-resolution video.
const REPLAY_WINDOW: usize = 1024;

/// Limit on handshake datagrams. A handshake needs about a dozen, plus retransmissions.
const HANDSHAKE_DATAGRAMS_MAX: usize = 256;

/// Limit on a session's SSRCs, authenticated or not. A browser uses two per track and one for reports.
const SSRCS_MAX: usize = 64;

/// A placeholder peer address. A session has one peer, and DTLS must not notice when its address changes.
const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 1);

/// The node's DTLS certificate, generated at startup and shared by all sessions.
pub(crate) struct DtlsCertificate {
    server: Arc<HandshakeConfig>,
    client: Arc<HandshakeConfig>,
    fingerprint: Fingerprint,
    crypto: Arc<dyn RTCCryptoProvider>,
}

impl DtlsCertificate {
    /// Generates a self-signed certificate.
    pub(crate) fn generate() -> Result<Self, String> {
        let crypto = default_provider().map_err(|error| error.to_string())?;
        let signed = Signed::generate_self_signed(vec!["weft".to_owned()], crypto.as_ref().crypto());
        let signed = signed.map_err(|error| error.to_string())?;
        let hash = digest(&SHA256, signed.certificate.first().ok_or("no certificate")?);
        let fingerprint = hash.as_ref().try_into().map_err(|_| "no hash")?;
        let config = |is_client| {
            // Browser certificates are self-signed, so the SDP fingerprint is verified instead.
            let builder = ConfigBuilder::default()
                .with_crypto_provider(crypto.clone())
                .with_certificates(vec![signed.clone()])
                .with_srtp_protection_profiles(PROFILES.to_vec())
                .with_client_auth(ClientAuthType::RequireAnyClientCert)
                .with_insecure_skip_verify(true)
                .with_flight_interval(FLIGHT_WAIT)
                .with_maximum_retransmit_number(FLIGHT_RETRIES_MAX)
                .with_mtu(FLIGHT_BYTES);
            builder.build(is_client, None).map(Arc::new).map_err(|error| error.to_string())
        };
        let (server, client) = (config(false)?, config(true)?);
        Ok(Self { server, client, fingerprint: Fingerprint(fingerprint), crypto })
    }

    /// The fingerprint to put in SDP.
    pub(crate) const fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }
}

/// An event produced by a DTLS datagram.
#[derive(Debug)]
pub(super) enum DtlsOutput {
    /// The peer's fingerprint matches and the keys are ready.
    Established,
    /// An SCTP packet for the data channels.
    Application(Bytes),
}

/// Why DTLS failed or ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum DtlsError {
    /// The peer closed the connection.
    #[error("closed by the client")]
    Closed,
    /// The handshake exceeded its datagram limit.
    #[error("DTLS: too many handshake packets")]
    Flood,
    /// The peer's certificate does not match its SDP fingerprint.
    #[error("the client's certificate does not match the fingerprint in its SDP")]
    FingerprintMismatch,
    /// The handshake failed.
    #[error("DTLS: {0}")]
    Dtls(#[from] Error),
    /// The peers have no SRTP profile in common.
    #[error("DTLS: no common SRTP profile")]
    NoProfile,
    /// AES-GCM keys cannot be derived from the keying material.
    #[error("SRTP: no keys can be derived")]
    NoKeys,
}

/// One session's DTLS and SRTP.
pub(super) struct DtlsTransport {
    endpoint: Endpoint,
    certificate: Arc<DtlsCertificate>,
    expected: Fingerprint,
    is_client: bool,
    keys: Option<SrtpContexts>,
    /// Datagrams received so far.
    received: usize,
    /// SSRCs that have been authenticated, and those that have not yet.
    known: Vec<u32>,
    unverified: Vec<u32>,
}

struct SrtpContexts {
    inbound: Context,
    /// Protects RTP if the profile uses AES-GCM.
    encryptor: Option<SrtpEncryptor>,
    /// Protects RTCP, and RTP under other profiles.
    outbound: Context,
}

impl DtlsTransport {
    /// `expected` is the peer's fingerprint. If `is_client`, this end starts the handshake.
    pub(super) fn new(certificate: Arc<DtlsCertificate>, expected: Fingerprint, is_client: bool) -> Self {
        let server = (!is_client).then(|| certificate.server.clone());
        let endpoint = Endpoint::new(PEER, TransportProtocol::UDP, server);
        Self {
            endpoint,
            certificate,
            expected,
            is_client,
            keys: None,
            received: 0,
            known: Vec::new(),
            unverified: Vec::new(),
        }
    }

    /// Whether this end is the DTLS client.
    pub(super) const fn is_client(&self) -> bool {
        self.is_client
    }

    /// Whether the handshake is complete.
    pub(super) const fn is_established(&self) -> bool {
        self.keys.is_some()
    }

    /// Starts the handshake if this end is the client. Call it once a candidate pair is selected.
    pub(super) fn begin(&mut self, now: Instant) -> Result<(), DtlsError> {
        if self.is_client && self.endpoint.get_connection_state(PEER).is_none() {
            self.endpoint.connect(now, PEER, self.certificate.client.clone(), None)?;
        }
        Ok(())
    }

    /// Handles a DTLS datagram.
    pub(super) fn handle_input(&mut self, datagram: &[u8], now: Instant) -> Result<Vec<DtlsOutput>, DtlsError> {
        let mut outputs = Vec::new();
        self.received += 1;
        if !self.is_established() && self.received > HANDSHAKE_DATAGRAMS_MAX {
            return Err(DtlsError::Flood);
        }
        let events = match self.endpoint.read(now, PEER, None, BytesMut::from(datagram)) {
            Ok(events) => events,
            // The peer sent a fatal alert or `close_notify`.
            Err(Error::ErrAlertFatalOrClose) => return Err(DtlsError::Closed),
            // Invalid records may be spoofed, so drop them (RFC 6347 section 4.1.2.7). A failed handshake times out.
            Err(error) => {
                debug!(%error, "DTLS: a datagram was dropped");
                return Ok(outputs);
            }
        };
        for event in events {
            match event {
                EndpointEvent::HandshakeComplete => {
                    self.establish()?;
                    outputs.push(DtlsOutput::Established);
                }
                EndpointEvent::ApplicationData(data) => outputs.push(DtlsOutput::Application(data.freeze())),
                EndpointEvent::PeerClosed => return Err(DtlsError::Closed),
                _ => {}
            }
        }
        Ok(outputs)
    }

    fn establish(&mut self) -> Result<(), DtlsError> {
        let state = self.endpoint.get_connection_state(PEER).ok_or(DtlsError::FingerprintMismatch)?;
        let shown = state.peer_certificates.first().ok_or(DtlsError::FingerprintMismatch)?;
        if digest(&SHA256, shown).as_ref() != self.expected.0 {
            return Err(DtlsError::FingerprintMismatch);
        }
        let profile = match state.srtp_protection_profile() {
            Offered::Srtp_Aead_Aes_128_Gcm => ProtectionProfile::AeadAes128Gcm,
            Offered::Srtp_Aead_Aes_256_Gcm => ProtectionProfile::AeadAes256Gcm,
            Offered::Srtp_Aes128_Cm_Hmac_Sha1_80 => ProtectionProfile::Aes128CmHmacSha1_80,
            _ => return Err(DtlsError::NoProfile),
        };
        let mut keying = Keying { profile, ..Keying::default() };
        let material = state.export_keying_material(LABEL_EXTRACTOR_DTLS_SRTP, &[], keying.keying_material_len())?;
        keying.set_session_keys_from_keying_material(material.as_ref(), self.is_client)?;
        let (keys, crypto) = (&keying.keys, self.certificate.crypto.as_ref().crypto());
        let (key, salt) = (&keys.local_master_key, &keys.local_master_salt);
        let encryptor = match profile {
            ProtectionProfile::AeadAes128Gcm | ProtectionProfile::AeadAes256Gcm => {
                Some(SrtpEncryptor::new(key, salt).map_err(|_| DtlsError::NoKeys)?)
            }
            _ => None,
        };
        let outbound = Context::new(key, salt, profile, None, None, crypto)?;
        let inbound = Context::new(
            &keys.remote_master_key,
            &keys.remote_master_salt,
            profile,
            Some(srtp_replay_protection(REPLAY_WINDOW)),
            Some(srtcp_replay_protection(REPLAY_WINDOW)),
            crypto,
        )?;
        self.keys = Some(SrtpContexts { inbound, encryptor, outbound });
        Ok(())
    }

    /// The next DTLS datagram to send.
    pub(super) fn poll_transmit(&mut self) -> Option<Bytes> {
        self.endpoint.poll_transmit().map(|transmit| transmit.message.freeze())
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Instant> {
        // A finished handshake has no timers: its last flight is resent only when the peer retransmits.
        if self.is_established() {
            return None;
        }
        self.endpoint.poll_timeout(&PEER)
    }

    /// Retransmits the unanswered flight.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Result<(), DtlsError> {
        Ok(self.endpoint.handle_timeout(PEER, now)?)
    }

    /// Sends an SCTP packet for the data channels.
    pub(super) fn write(&mut self, data: &[u8], now: Instant) -> Result<(), DtlsError> {
        Ok(self.endpoint.write(now, PEER, data)?)
    }

    /// Sends `close_notify`.
    pub(super) fn close(&mut self, now: Instant) {
        let _ = self.endpoint.close(now);
    }

    /// Decrypts an SRTP packet; `None` if it fails authentication or is a replay.
    pub(super) fn open_rtp(&mut self, packet: &[u8]) -> Option<Bytes> {
        let source = self.admit(packet.get(8..12)?)?;
        let plain = self.keys.as_mut()?.inbound.decrypt_rtp(packet).ok()?.freeze();
        self.mark_verified(source);
        Some(plain)
    }

    /// Decrypts an SRTCP packet; `None` if it fails authentication or is a replay.
    pub(super) fn open_rtcp(&mut self, packet: &[u8]) -> Option<Bytes> {
        let source = self.admit(packet.get(4..8)?)?;
        let plain = self.keys.as_mut()?.inbound.decrypt_rtcp(packet).ok()?.freeze();
        self.mark_verified(source);
        Some(plain)
    }

    /// Limits the SSRCs passed to SRTP, which keeps state for each one that it sees, authenticated or not.
    fn admit(&mut self, source: &[u8]) -> Option<u32> {
        let source = u32::from_be_bytes(source.try_into().ok()?);
        if !self.known.contains(&source) && !self.unverified.contains(&source) {
            if self.unverified.len() >= SSRCS_MAX {
                return None;
            }
            self.unverified.push(source);
        }
        Some(source)
    }

    fn mark_verified(&mut self, source: u32) {
        if !self.known.contains(&source) && self.known.len() < SSRCS_MAX {
            self.known.push(source);
            self.unverified.retain(|ssrc| *ssrc != source);
        }
    }

    /// Protects the RTP packet in `buffer[start..]`; see [`SrtpEncryptor::protect`]. On `None`, those bytes must not be
    /// sent.
    pub(super) fn protect_rtp(&mut self, index: PacketIndex, buffer: &mut Vec<u8>, start: usize) -> Option<()> {
        let keys = self.keys.as_mut()?;
        if let Some(encryptor) = &keys.encryptor {
            return encryptor.protect(index, buffer, start);
        }
        let protected = keys.outbound.encrypt_rtp(buffer.get(start..)?).ok()?;
        buffer.truncate(start);
        buffer.extend_from_slice(&protected);
        Some(())
    }

    /// Protects an RTCP packet.
    pub(super) fn protect_rtcp(&mut self, packet: &[u8]) -> Option<BytesMut> {
        self.keys.as_mut()?.outbound.encrypt_rtcp(packet).ok()
    }
}

/// DTLS transports for tests.
#[cfg(test)]
pub(super) mod testing {
    use super::*;

    /// A transport before its handshake.
    pub(crate) fn early() -> DtlsTransport {
        let certificate = Arc::new(DtlsCertificate::generate().unwrap());
        let expected = certificate.fingerprint();
        DtlsTransport::new(certificate, expected, false)
    }

    /// Both ends of an established transport.
    pub(crate) fn agreed() -> (DtlsTransport, DtlsTransport) {
        let certificates = [(); 2].map(|()| Arc::new(DtlsCertificate::generate().unwrap()));
        let [here, there] = &certificates;
        let mut here_end = DtlsTransport::new(here.clone(), there.fingerprint(), true);
        let mut there_end = DtlsTransport::new(there.clone(), here.fingerprint(), false);
        let now = Instant::now();
        here_end.begin(now).unwrap();
        while !(here_end.is_established() && there_end.is_established()) {
            while let Some(datagram) = here_end.poll_transmit() {
                there_end.handle_input(&datagram, now).unwrap();
            }
            while let Some(datagram) = there_end.poll_transmit() {
                here_end.handle_input(&datagram, now).unwrap();
            }
        }
        (here_end, there_end)
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{agreed, early};
    use super::*;

    /// An RTP packet with SSRC 7 and this sequence number.
    fn packet(sequence: u8) -> Vec<u8> {
        [&[0x80, 96, 0, sequence, 0, 0, 0, 5, 0, 0, 0, 7][..], b"media"].concat()
    }

    #[test]
    fn round_trip_rejects_replays() {
        let (mut here, mut there) = agreed();
        assert!(here.is_client() && here.keys.as_ref().is_some_and(|keys| keys.encryptor.is_some()));
        for (from, to) in [(0, 1), (1, 0)] {
            let ends = [&mut here, &mut there];
            let mut protected = packet(from);
            ends[usize::from(from)].protect_rtp(PacketIndex::first(u16::from(from)), &mut protected, 0).unwrap();
            assert_eq!(ends[to].open_rtp(&protected).unwrap(), packet(from));
            assert_eq!(ends[to].open_rtp(&protected), None);
            let report = [0x80, 201, 0, 1, 0, 0, 0, 7];
            let protected = ends[usize::from(from)].protect_rtcp(&report).unwrap();
            assert_eq!(ends[to].open_rtcp(&protected).unwrap(), report[..]);
        }
    }

    #[test]
    fn aes_cm_profile_round_trips() {
        let (mut here, mut there) = agreed();
        let crypto = here.certificate.crypto.clone();
        let context = || {
            let profile = ProtectionProfile::Aes128CmHmacSha1_80;
            Context::new(&[1; 16], &[2; 14], profile, None, None, crypto.as_ref().crypto()).unwrap()
        };
        here.keys = Some(SrtpContexts { inbound: context(), encryptor: None, outbound: context() });
        there.keys = Some(SrtpContexts { inbound: context(), encryptor: None, outbound: context() });
        let mut buffer = [&b"before"[..], &packet(9)].concat();
        here.protect_rtp(PacketIndex::first(9), &mut buffer, 6).unwrap();
        assert_eq!((&buffer[..6], buffer.len()), (&b"before"[..], 6 + 17 + 10));
        assert_eq!(there.open_rtp(&buffer[6..]).unwrap(), packet(9));
    }

    #[test]
    fn protect_fails_before_handshake() {
        let mut buffer = packet(1);
        assert_eq!(early().protect_rtp(PacketIndex::first(1), &mut buffer, 0), None);
        assert_eq!(buffer, packet(1));
    }
}
