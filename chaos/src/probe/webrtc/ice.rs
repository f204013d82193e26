//! A controlling ICE agent (RFC 8445). It checks the server's candidates, nominates the first that responds, and keeps
//! checking it for consent (RFC 7675). It performs no I/O, but uses random numbers.

use std::net::SocketAddr;

use rand::RngExt;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::stun::{Class, IceRole, StunMessage, StunWriter, TransactionId};

/// Priority of our only candidate, which is peer-reflexive: type preference 110 (RFC 8445 section 5.1.2.1).
const PRIORITY: u32 = 110 << 24 | 0xffff << 8 | 255;

/// The result of handling a datagram.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IceEvent {
    /// The datagram is not a STUN message for this session.
    Nothing,
    /// The peer sent a connectivity check; this response must be sent back.
    Check(Vec<u8>),
    /// One of our checks succeeded.
    CheckSucceeded,
    /// One of our checks was rejected with this error code.
    CheckRejected(u16),
}

/// The local ICE agent of one session.
#[derive(Debug)]
pub(super) struct IceAgent {
    local: IceCredentials,
    remote: IceCredentials,
    tie_breaker: u64,
    /// Prefix of our transaction ids, which end in a counter.
    id_prefix: [u8; 4],
    checks: u64,
}

/// Generates random ICE credentials (RFC 8445 section 5.3).
pub(super) fn credentials() -> IceCredentials {
    let mut random = rand::rng();
    let mut text = |length: usize| -> String {
        const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        (0..length).map(|_| char::from(LETTERS[random.random_range(0..LETTERS.len())])).collect()
    };
    IceCredentials { ufrag: text(8), password: text(24) }
}

impl IceAgent {
    pub(super) fn new(local: IceCredentials, remote: IceCredentials) -> Self {
        let mut random = rand::rng();
        Self { local, remote, tie_breaker: random.random(), id_prefix: random.random(), checks: 0 }
    }

    /// Builds a connectivity check. Like a browser's, every check nominates its candidate pair.
    pub(super) fn check(&mut self) -> Vec<u8> {
        let mut transaction: TransactionId = [0; 12];
        transaction[..4].copy_from_slice(&self.id_prefix);
        transaction[4..].copy_from_slice(&self.checks.to_be_bytes());
        self.checks += 1;
        let names = (self.remote.ufrag.as_str(), self.local.ufrag.as_str());
        let check = StunWriter::request(&transaction, names, PRIORITY, IceRole::Controlling(self.tie_breaker));
        check.nominating().signed(&self.remote.password)
    }

    /// Handles a STUN message received from `from`.
    pub(super) fn handle_input(&self, datagram: &[u8], from: SocketAddr) -> IceEvent {
        let Some(message) = StunMessage::parse(datagram) else { return IceEvent::Nothing };
        let transaction = message.transaction();
        let (id_prefix, count) = transaction.split_at(4);
        let is_own = id_prefix == self.id_prefix && count < &self.checks.to_be_bytes()[..];
        match message.class() {
            Class::Request if self.is_for_us(&message) => {
                IceEvent::Check(StunWriter::success(&transaction, from).signed(&self.local.password))
            }
            Class::Success if is_own && message.is_authentic(&self.remote.password) => IceEvent::CheckSucceeded,
            Class::Error if is_own => IceEvent::CheckRejected(message.error().unwrap_or_default()),
            _ => IceEvent::Nothing,
        }
    }

    fn is_for_us(&self, message: &StunMessage<'_>) -> bool {
        let names = Some((self.local.ufrag.as_str(), self.remote.ufrag.as_str()));
        message.username() == names && message.is_authentic(&self.local.password)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::time::Now;
    use weft_proto::webrtc::ice::{CandidatePair, LiteAgent, LocalEndpoint, StunOutcome};

    fn pair() -> (IceAgent, LiteAgent) {
        let (ours, theirs) = (credentials(), credentials());
        (IceAgent::new(ours.clone(), theirs.clone()), LiteAgent::new(theirs, Some(ours)))
    }

    fn here() -> SocketAddr {
        "192.0.2.1:5000".parse().unwrap()
    }

    #[test]
    fn first_response_validates_pair() {
        let (mut agent, mut server) = pair();
        let check = agent.check();
        let pair = CandidatePair { from: LocalEndpoint::Udp(None), to: here() };
        let outcome = server.handle_input(&StunMessage::parse(&check).unwrap(), pair, Now::from_micros(1));
        let StunOutcome::Selected(answer) = outcome else { panic!("not nominated") };
        assert_eq!(agent.handle_input(&answer, here()), IceEvent::CheckSucceeded);
        assert_eq!(
            IceAgent::new(credentials(), credentials()).handle_input(&answer, here()),
            IceEvent::Nothing,
            "response for another session"
        );
        assert_eq!(agent.handle_input(&check, here()), IceEvent::Nothing, "our own check, reflected");
    }

    #[test]
    fn responds_to_server_checks() {
        let (ours, theirs) = (credentials(), credentials());
        let (agent, mut server) = (IceAgent::new(ours.clone(), theirs.clone()), IceAgent::new(theirs, ours));
        let IceEvent::Check(answer) = agent.handle_input(&server.check(), here()) else { panic!("not answered") };
        assert_eq!(server.handle_input(&answer, here()), IceEvent::CheckSucceeded);
        assert_eq!(agent.handle_input(&IceAgent::new(credentials(), credentials()).check(), here()), IceEvent::Nothing);
    }

    #[test]
    fn reports_error_response_code() {
        let (mut agent, _) = pair();
        let transaction = StunMessage::parse(&agent.check()).unwrap().transaction();
        assert_eq!(
            agent.handle_input(&StunWriter::error(&transaction, 401, &[]).unsigned(), here()),
            IceEvent::CheckRejected(401)
        );
        assert_eq!(
            agent.handle_input(&StunWriter::error(b"of another !", 401, &[]).unsigned(), here()),
            IceEvent::Nothing
        );
    }
}
