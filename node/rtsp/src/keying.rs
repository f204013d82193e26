//! The server's exchange of SRTP keys in DESCRIBE, ANNOUNCE and SETUP (RFC 4567 section 4.2).

use std::sync::atomic::Ordering;

use weft_proto::rtp::mikey::{MasterKey, key_management_header};
use weft_proto::rtsp::machine::Outcome;
use weft_proto::rtsp::{Profile, StatusCode, Transport};

use super::session::Session;
use super::tunnel::Tunnel;

impl Session {
    /// Whether descriptions announce SRTP. Where media can only be interleaved, TLS already protects it.
    pub(super) fn offers_srtp(&self) -> bool {
        let is_direct = matches!(self.tunnel, Tunnel::None);
        self.connection.accepted.is_encrypted && is_direct && self.local.capabilities(true).udp.is_some()
    }

    /// The client's key for a SETUP, from its header or else from the announced description. A reader may have none.
    pub(super) fn peer_key(
        &self,
        track: usize,
        transport: &Transport,
        record: bool,
    ) -> Result<Option<MasterKey>, String> {
        if transport.profile != Profile::Savp {
            return Ok(None);
        }
        let announced = || Some(MasterKey::from_base64(self.media.get(track)?.mikey.as_deref()?));
        match self.offered_key.as_deref().map(MasterKey::from_header).or_else(announced) {
            None if record => Err("SRTP needs a key in `KeyMgmt` or in `a=key-mgmt`".into()),
            key => key.transpose().map_err(|error| error.to_string()),
        }
    }

    /// Switches a track to the profile of its new transport.
    pub(super) fn apply_profile(
        &self,
        track: usize,
        transport: &Transport,
        key: Option<&MasterKey>,
    ) -> Result<(), Outcome> {
        let (mut srtp, is_secure) = (self.srtp.borrow_mut(), transport.profile == Profile::Savp);
        self.record.details.is_secure.store(is_secure, Ordering::Relaxed);
        if is_secure {
            return srtp.enable(track, key).map_err(|_| Outcome::refused(StatusCode::INTERNAL_SERVER_ERROR));
        }
        srtp.disable(track);
        Ok(())
    }

    /// The `KeyMgmt` header for the track that was just set up, if it uses SRTP.
    pub(super) fn own_key_header(&self) -> Option<String> {
        let set_up = self.machine.tracks().last().filter(|set_up| set_up.transport.profile == Profile::Savp)?;
        let message =
            self.srtp.borrow_mut().offer(set_up.track, self.connection.services.fabric.clock().wall()).ok()?;
        Some(key_management_header(&set_up.uri, &message))
    }
}
