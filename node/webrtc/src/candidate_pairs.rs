//! Tracks a session's validated and selected candidate pairs, and routes their datagrams to the session.

use std::sync::Arc;

use bytes::Bytes;
use weft_proto::time::Now;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::ice::{CandidatePair, LiteAgent, LocalEndpoint, StunOutcome};
use weft_proto::webrtc::stun::{self, TransactionId};

use super::mux::{IceTarget, Mux};

/// The result of a connectivity check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckOutcome {
    /// The selected pair is unchanged.
    Known,
    /// Media uses this candidate pair from now on.
    Selected(CandidatePair),
}

/// A session's ICE agent and its routes in the mux.
pub(super) struct CandidatePairs {
    mux: Arc<Mux>,
    target: IceTarget,
    ice: LiteAgent,
    /// Validated pairs that are registered with the mux.
    proven: Vec<CandidatePair>,
}

impl CandidatePairs {
    /// Registers the session with the mux.
    pub(super) fn new(mux: Arc<Mux>, target: IceTarget, ice: LiteAgent) -> Self {
        mux.add_name(&ice.local().ufrag, &target);
        Self { mux, target, ice, proven: Vec::new() }
    }

    /// Handles a STUN datagram and passes any replies to `send`. `None` if it is not for this session.
    pub(super) fn handle_input(
        &mut self,
        datagram: &Bytes,
        pair: CandidatePair,
        now: Now,
        mut send: impl FnMut(CandidatePair, &[u8]),
    ) -> Option<CheckOutcome> {
        let message = stun::StunMessage::parse(datagram)?;
        let outcome = self.ice.handle_input(&message, pair, now);
        if !matches!(outcome, StunOutcome::Nothing) {
            // Before responding: the client follows up with DTLS immediately, and another worker may receive that.
            self.update_routes(pair);
        }
        Some(match outcome {
            StunOutcome::Nothing => return None,
            StunOutcome::Answer(answer) => {
                send(pair, &answer);
                CheckOutcome::Known
            }
            StunOutcome::Selected(answer) => {
                send(pair, &answer);
                CheckOutcome::Selected(pair)
            }
            StunOutcome::Wanted(answer) => {
                send(pair, &answer);
                if let Some(request) = self.ice.ask(pair, new_transaction()) {
                    send(pair, &request);
                }
                CheckOutcome::Known
            }
            StunOutcome::Moved => CheckOutcome::Selected(pair),
        })
    }

    /// Adds a route for a validated pair, and removes the routes of pairs that are no longer valid.
    fn update_routes(&mut self, pair: CandidatePair) {
        let Self { mux, target: IceTarget { inbox, .. }, ice, proven } = self;
        if ice.is_proven(pair) {
            // Repeat on every check, because another session may have taken the address meanwhile.
            mux.add_pair(pair, inbox);
        }
        if ice.is_proven(pair) && !proven.contains(&pair) {
            proven.push(pair);
        }
        proven.retain(|known| {
            let is_proven = ice.is_proven(*known);
            if !is_proven {
                mux.remove_pair(*known, inbox);
            }
            is_proven
        });
    }

    /// Whether a connectivity check has validated this pair.
    pub(super) fn is_proven(&self, pair: CandidatePair) -> bool {
        self.ice.is_proven(pair)
    }

    /// Whether no pair has been validated.
    pub(super) const fn is_empty(&self) -> bool {
        self.proven.is_empty()
    }

    /// Whether the client has nominated a pair.
    pub(super) fn is_selected(&self) -> bool {
        self.ice.selected().is_some()
    }

    /// The selected pair, or else the most recently validated one.
    pub(super) fn best(&self) -> Option<CandidatePair> {
        self.ice.selected().or_else(|| self.proven.last().copied())
    }

    /// Restarts ICE with new credentials (RFC 8445 section 2.4).
    pub(super) fn restart(&mut self, local: IceCredentials, remote: IceCredentials) {
        self.mux.remove_name(&self.ice.local().ufrag);
        self.mux.add_name(&local.ufrag, &self.target);
        self.ice.restart(local, remote);
    }

    /// Records other traffic from the client on this pair; see [`LiteAgent::keep`].
    pub(super) fn keep(&mut self, pair: CandidatePair, now: Now) {
        self.ice.keep(pair, now);
    }

    /// Expires stale pairs. Returns whether the client still consents (RFC 7675).
    pub(super) fn expire(&mut self, now: Now) -> bool {
        self.ice.expire(now)
    }
}

/// Removes the session's routes, even after a panic.
impl Drop for CandidatePairs {
    fn drop(&mut self) {
        self.mux.remove_name(&self.ice.local().ufrag);
        self.proven.iter().for_each(|pair| self.mux.remove_pair(*pair, &self.target.inbox));
    }
}

/// Formats the remote candidate of a pair for the API.
pub(super) fn remote_candidate(pair: CandidatePair) -> String {
    let transport = if matches!(pair.from, LocalEndpoint::Tcp(_)) { "tcp" } else { "udp" };
    format!("prflx/{transport}/{}/{}", pair.to.ip(), pair.to.port())
}

/// A random STUN transaction id.
pub(super) fn new_transaction() -> TransactionId {
    let mut transaction = TransactionId::default();
    transaction.copy_from_slice(&uuid::Uuid::new_v4().into_bytes()[..12]);
    transaction
}

/// Random ICE credentials (RFC 8445 section 5.3 requires 24 and 128 bits).
pub(super) fn new_credentials() -> IceCredentials {
    let word = || uuid::Uuid::new_v4().simple().to_string();
    IceCredentials { ufrag: word()[..16].to_owned(), password: word() }
}

#[cfg(test)]
mod tests {
    use weft_proto::webrtc::stun::{IceRole, StunWriter};

    use super::*;

    #[test]
    fn route_is_added_before_the_response() {
        let (mux, [local, remote]) = (Arc::<Mux>::default(), [new_credentials(), new_credentials()]);
        let check = StunWriter::request(&[1; 12], (&local.ufrag, &remote.ufrag), 7, IceRole::Controlling(1));
        let check = check.signed(&local.password).into();
        let mut pairs = CandidatePairs::new(mux.clone(), IceTarget::default(), LiteAgent::new(local, Some(remote)));
        let pair = CandidatePair { from: LocalEndpoint::Udp(None), to: ([192, 0, 2, 1], 9).into() };
        let (client_hello, mut is_found) = (Bytes::from_static(&[22]), false);
        pairs.handle_input(&check, pair, Now::default(), |_, _| {
            is_found = mux.find_at_port(pair.to, None, &client_hello).is_some();
        });
        assert!(is_found);
    }
}
