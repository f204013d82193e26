//! The server side of Adobe's challenge-response authentication.
//!
//! Clients only accept a challenge in response to `connect`. At that point the stream key, which may hold credentials,
//! is not yet known, and a client without a password gives up when challenged. So the server only challenges if
//! `rtmpAuthChallenge` is set or the client initiates it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use uuid::Uuid;
use weft_proto::rtmp::{AdobeChallenge, AdobeLogin, ConnectInfo};
use weft_serve::auth::Action;
use weft_serve::session::SessionEnd;

use super::session::Session;

/// Nonce lifetime. Clients respond immediately, on a new connection.
const NONCE_LIFETIME: Duration = Duration::from_secs(30);

impl Session {
    /// Rejects `connect` with the next challenge, if any. The response is verified later, once the path is known.
    pub(super) fn challenge(&mut self) -> Result<(), SessionEnd> {
        let Some(client) = self.machine.client() else { return Ok(()) };
        let nonce;
        let challenge = match &client.login {
            None if !self.must_log_in(client) => return Ok(()),
            None | Some(AdobeLogin::Offer) => AdobeChallenge::Name,
            Some(AdobeLogin::Response(response)) if self.redeem(&response.nonce) => return Ok(()),
            Some(login) => {
                nonce = self.new_nonce();
                AdobeChallenge::Proof { user: login.user(), nonce: &nonce }
            }
        };
        self.send(client.reject(&challenge));
        Err(SessionEnd::Refused)
    }

    fn must_log_in(&self, client: &ConnectInfo) -> bool {
        let auth = &self.connection.services.config.load().auth;
        let action = if client.is_encoder() { Action::Publish } else { Action::Read };
        self.server.challenges_clients.load(Ordering::Relaxed)
            && auth.accepts_proofs()
            && self.connection.services.authenticator.can_check_proofs()
            && !client.has_credentials()
            && !auth.anonymous.iter().any(|rule| rule.covers(self.record.peer.ip()) && rule.mentions(action))
    }

    fn new_nonce(&self) -> String {
        let nonce = Uuid::new_v4();
        self.server.nonces.lock().insert(nonce, self.connection.now());
        nonce.simple().to_string()
    }

    /// Consumes a nonce. Each is valid only once, which prevents replay.
    fn redeem(&self, nonce: &str) -> bool {
        let issued = nonce.parse().ok().and_then(|nonce| self.server.nonces.lock().remove(&nonce));
        issued.is_some_and(|at| self.connection.now().since(at) < NONCE_LIFETIME)
    }
}
