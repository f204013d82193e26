//! The server's side of Adobe's challenge.
//!
//! Clients understand it only as the answer to `connect`. The stream key, which may hold credentials, is not known by then, and a client
//! without a password gives up when it is challenged. So only `rtmpAuthChallenge` or the client itself begins one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use uuid::Uuid;
use weft_proto::rtmp::{AdobeChallenge, AdobeLogin, ConnectInfo};

use super::session::Session;
use crate::auth::Action;
use crate::session::SessionEnd;

/// Clients answer at once, over a new connection.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

impl Session {
    /// Refuses `connect` with the next question, if there is one. A response is verified later, with the path.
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
            && !client.has_credentials()
            && !auth.anonymous.iter().any(|rule| rule.covers(self.record.peer.ip()) && rule.mentions(action))
    }

    fn new_nonce(&self) -> String {
        let nonce = Uuid::new_v4();
        self.server.nonces.lock().insert(nonce, self.connection.now());
        nonce.simple().to_string()
    }

    /// A nonce is good once, so a recorded response is good for nothing.
    fn redeem(&self, nonce: &str) -> bool {
        let issued = nonce.parse().ok().and_then(|nonce| self.server.nonces.lock().remove(&nonce));
        issued.is_some_and(|at| self.connection.now().since(at) < ANSWER_WITHIN)
    }
}
