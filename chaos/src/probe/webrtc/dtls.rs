//! DTLS-SRTP key exchange (RFC 5764). All sessions in a process share one certificate, as they could in a browser.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rtc::crypto::{RTCCryptoProvider, default_provider};
use rtc::dtls::config::{ClientAuthType, ConfigBuilder, ExtendedMasterSecretType, HandshakeConfig};
use rtc::dtls::crypto::Certificate;
use rtc::dtls::endpoint::{Endpoint, EndpointEvent};
use rtc::dtls::extension::extension_use_srtp::SrtpProtectionProfile;
use rtc::dtls::state::State;
use rtc::shared::TransportProtocol;
use rtc::srtp::config::{Config, LABEL_EXTRACTOR_DTLS_SRTP};
use rtc::srtp::context::Context;
use rtc::srtp::protection_profile::ProtectionProfile;
use weft_proto::webrtc::description::Fingerprint;

/// Retransmission interval for handshake flights.
const FLIGHT_INTERVAL: Duration = Duration::from_millis(300);

type DtlsResult<T> = Result<T, String>;

/// The certificate and the handshake configurations derived from it.
pub(super) struct DtlsIdentity {
    provider: Arc<dyn RTCCryptoProvider>,
    client: Arc<HandshakeConfig>,
    server: Arc<HandshakeConfig>,
    /// The certificate's fingerprint, for session descriptions.
    pub(super) fingerprint: Fingerprint,
}

impl DtlsIdentity {
    /// Returns the process-wide identity, creating it on first use.
    pub(super) fn get() -> DtlsResult<&'static Self> {
        static IDENTITY: OnceLock<DtlsResult<DtlsIdentity>> = OnceLock::new();
        IDENTITY.get_or_init(Self::new).as_ref().map_err(Clone::clone)
    }

    fn new() -> DtlsResult<Self> {
        let provider = default_provider().map_err(|error| error.to_string())?;
        let certificate = Certificate::generate_self_signed(vec!["weft-chaos".to_owned()], provider.crypto());
        let certificate = certificate.map_err(|error| error.to_string())?;
        let fingerprint = hash(certificate.certificate.first().ok_or("no certificate")?);
        let config = |is_client| {
            ConfigBuilder::default()
                .with_crypto_provider(Arc::clone(&provider))
                .with_certificates(vec![certificate.clone()])
                // Same order of preference as browsers.
                .with_srtp_protection_profiles(vec![
                    SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm,
                    SrtpProtectionProfile::Srtp_Aes128_Cm_Hmac_Sha1_80,
                ])
                .with_client_auth(ClientAuthType::RequireAnyClientCert)
                // The peer's certificate is self-signed, so it is verified by its fingerprint instead.
                .with_insecure_skip_verify(true)
                .with_extended_master_secret(ExtendedMasterSecretType::Require)
                .with_flight_interval(FLIGHT_INTERVAL)
                .build(is_client, None)
                .map(Arc::new)
                .map_err(|error| error.to_string())
        };
        Ok(Self { client: config(true)?, server: config(false)?, fingerprint, provider })
    }
}

fn hash(certificate: &[u8]) -> Fingerprint {
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, certificate);
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest.as_ref());
    Fingerprint(bytes)
}

/// The state of the handshake after processing a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HandshakeProgress {
    /// The handshake needs more datagrams.
    Waiting,
    /// The handshake is complete and keys are available.
    Done,
    /// The peer closed the association.
    Closed,
}

/// One SRTP context per direction.
pub(super) struct SrtpContexts {
    /// Decrypts received packets.
    pub(super) inbound: Context,
    /// Encrypts outgoing packets.
    pub(super) outbound: Context,
}

/// The DTLS association of one session.
pub(super) struct DtlsAssociation {
    endpoint: Endpoint,
    identity: &'static DtlsIdentity,
    peer: SocketAddr,
}

impl DtlsAssociation {
    /// Creates an association and, if `is_client`, starts the handshake.
    pub(super) fn new(local: SocketAddr, peer: SocketAddr, is_client: bool) -> DtlsResult<Self> {
        let identity = DtlsIdentity::get()?;
        let server = (!is_client).then(|| Arc::clone(&identity.server));
        let mut endpoint = Endpoint::new(local, TransportProtocol::UDP, server);
        if is_client {
            let client = Arc::clone(&identity.client);
            endpoint.connect(Instant::now(), peer, client, None).map_err(|error| error.to_string())?;
        }
        Ok(Self { endpoint, identity, peer })
    }

    /// Processes a received datagram.
    pub(super) fn read(&mut self, datagram: &[u8]) -> DtlsResult<HandshakeProgress> {
        let read = self.endpoint.read(Instant::now(), self.peer, None, BytesMut::from(datagram));
        let events = read.map_err(|error| error.to_string())?;
        Ok(events.iter().fold(HandshakeProgress::Waiting, |progress, event| match event {
            EndpointEvent::HandshakeComplete => HandshakeProgress::Done,
            EndpointEvent::PeerClosed => HandshakeProgress::Closed,
            _ => progress,
        }))
    }

    /// Retransmits the last flight if its timer has expired.
    pub(super) fn tick(&mut self) -> DtlsResult<()> {
        let now = Instant::now();
        match self.endpoint.poll_timeout(&self.peer) {
            Some(at) if at <= now => self.endpoint.handle_timeout(self.peer, now).map_err(|error| error.to_string()),
            _ => Ok(()),
        }
    }

    /// Returns the next datagram to send.
    pub(super) fn next_out(&mut self) -> Option<BytesMut> {
        self.endpoint.poll_transmit().map(|transmit| transmit.message)
    }

    /// Queues a close_notify alert.
    pub(super) fn close(&mut self) {
        let _ = self.endpoint.close(Instant::now());
    }

    /// Derives the SRTP keys after checking the peer's certificate against the `expected` fingerprint.
    pub(super) fn keys(&self, expected: Fingerprint) -> DtlsResult<SrtpContexts> {
        let state = self.endpoint.get_connection_state(self.peer).ok_or("no association")?;
        let certificate = state.peer_certificates.first().ok_or("the server presented no certificate")?;
        if hash(certificate) != expected {
            return Err("the server's certificate does not match the fingerprint in its SDP answer".into());
        }
        keys(state, self.identity.provider.as_ref()).map_err(|error| error.to_string())
    }
}

fn keys(state: &State, provider: &dyn RTCCryptoProvider) -> Result<SrtpContexts, rtc::shared::error::Error> {
    let profile = match state.srtp_protection_profile() {
        SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm => ProtectionProfile::AeadAes128Gcm,
        _ => ProtectionProfile::Aes128CmHmacSha1_80,
    };
    let mut config = Config { profile, ..Config::default() };
    let material = state.export_keying_material(LABEL_EXTRACTOR_DTLS_SRTP, &[], config.keying_material_len())?;
    config.set_session_keys_from_keying_material(material.as_ref(), state.is_client())?;
    let context = |key: &[u8], salt: &[u8]| Context::new(key, salt, profile, None, None, provider.crypto());
    let keys = &config.keys;
    Ok(SrtpContexts {
        inbound: context(&keys.remote_master_key, &keys.remote_master_salt)?,
        outbound: context(&keys.local_master_key, &keys.local_master_salt)?,
    })
}
