//! The candidate pairs between a session and its client: which are proven, and which one is taken. What comes on proven
//! ones is the session's.

use std::sync::Arc;

use bytes::Bytes;
use weft_proto::time::Now;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::ice::{CandidatePair, LiteAgent, LocalEndpoint, StunOutcome};
use weft_proto::webrtc::stun::{self, TransactionId};

use super::mux::{IceTarget, Mux};

/// What a check came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckOutcome {
    /// Nothing that the session has to know.
    Known,
    /// Media takes another candidate pair from now on.
    Selected(CandidatePair),
}

/// See the module.
pub(super) struct CandidatePairs {
    mux: Arc<Mux>,
    target: IceTarget,
    ice: LiteAgent,
    /// Those under whose addresses the mux knows the session.
    proven: Vec<CandidatePair>,
}

impl CandidatePairs {
    /// The mux finds the session from now on.
    pub(super) fn new(mux: Arc<Mux>, target: IceTarget, ice: LiteAgent) -> Self {
        mux.add_name(&ice.local().ufrag, &target);
        Self { mux, target, ice, proven: Vec::new() }
    }

    /// Takes a datagram of STUN, and gives what is to be said to `send`. `None`: it is none of this session's.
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
            // Before the answer: the client follows it with DTLS at once, and another worker may receive that.
            self.tell_mux(pair);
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
                if let Some(question) = self.ice.ask(pair, new_transaction()) {
                    send(pair, &question);
                }
                CheckOutcome::Known
            }
            StunOutcome::Moved => CheckOutcome::Selected(pair),
        })
    }

    /// What comes on a proven candidate pair is this session's; on those that are proven no more it is not.
    fn tell_mux(&mut self, pair: CandidatePair) {
        let Self { mux, target: IceTarget { inbox, .. }, ice, proven } = self;
        if ice.is_proven(pair) {
            // Again with each check: another session may have had the address meanwhile.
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

    /// Whether a check has proven that the client is there.
    pub(super) fn is_proven(&self, pair: CandidatePair) -> bool {
        self.ice.is_proven(pair)
    }

    /// Whether the client was never heard of.
    pub(super) const fn is_empty(&self) -> bool {
        self.proven.is_empty()
    }

    /// The client has chosen one.
    pub(super) fn is_selected(&self) -> bool {
        self.ice.selected().is_some()
    }

    /// The one that is selected, or one that works so far.
    pub(super) fn best(&self) -> Option<CandidatePair> {
        self.ice.selected().or_else(|| self.proven.last().copied())
    }

    /// ICE begins anew under other names (RFC 8445 section 2.4).
    pub(super) fn restart(&mut self, local: IceCredentials, remote: IceCredentials) {
        self.mux.remove_name(&self.ice.local().ufrag);
        self.mux.add_name(&local.ufrag, &self.target);
        self.ice.restart(local, remote);
    }

    /// The client has written something else that came on this candidate pair, see [`LiteAgent::keep`].
    pub(super) fn keep(&mut self, pair: CandidatePair, now: Now) {
        self.ice.keep(pair, now);
    }

    /// Lets go of what the client does not prove any more. Whether it still consents (RFC 7675).
    pub(super) fn expire(&mut self, now: Now) -> bool {
        self.ice.expire(now)
    }
}

/// Also where a panic ended the session: nothing is its any more, and nobody is to wait for what it will never do.
impl Drop for CandidatePairs {
    fn drop(&mut self) {
        self.mux.remove_name(&self.ice.local().ufrag);
        self.proven.iter().for_each(|pair| self.mux.remove_pair(*pair, &self.target.inbox));
    }
}

/// How operators know the other end of a candidate pair.
pub(super) fn remote_candidate(pair: CandidatePair) -> String {
    let transport = if matches!(pair.from, LocalEndpoint::Tcp(_)) { "tcp" } else { "udp" };
    format!("prflx/{transport}/{}/{}", pair.to.ip(), pair.to.port())
}

/// The name of a question that nobody guesses.
pub(super) fn new_transaction() -> TransactionId {
    let mut transaction = TransactionId::default();
    transaction.copy_from_slice(&uuid::Uuid::new_v4().into_bytes()[..12]);
    transaction
}

/// Names that nobody guesses (RFC 8445 section 5.3 wants 24 and 128 bits).
pub(super) fn new_credentials() -> IceCredentials {
    let word = || uuid::Uuid::new_v4().simple().to_string();
    IceCredentials { ufrag: word()[..16].to_owned(), password: word() }
}

#[cfg(test)]
mod tests {
    use weft_proto::webrtc::stun::{IceRole, StunWriter};

    use super::*;

    #[test]
    fn a_client_is_known_by_its_address_before_it_has_the_answer() {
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
