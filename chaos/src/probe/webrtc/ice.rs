//! ICE of the end that decides (RFC 8445): it checks the server's addresses, wants the first one that answers, and goes on checking
//! that one for consent (RFC 7675). Pure but for chance.

use std::net::SocketAddr;

use rand::RngExt;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::stun::{Class, IceRole, StunMessage, StunWriter, TransactionId};

/// Of an address that the other end finds by our check (RFC 8445 section 5.1.2.1): type preference 110, the only one.
const PRIORITY: u32 = 110 << 24 | 0xffff << 8 | 255;

/// What came of a datagram.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IceEvent {
    /// It is no message of this session.
    Nothing,
    /// The other end checks us: this is to be sent back.
    Check(Vec<u8>),
    /// It has answered a check of ours.
    Proof,
    /// It has refused one, with this code.
    Refusal(u16),
}

/// One session's end.
#[derive(Debug)]
pub(super) struct IceAgent {
    local: IceCredentials,
    remote: IceCredentials,
    tie: u64,
    /// The first bytes of each transaction; a count follows.
    mark: [u8; 4],
    checks: u64,
}

/// Credentials that nobody guesses (RFC 8445 section 5.3).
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
        Self { local, remote, tie: random.random(), mark: random.random(), checks: 0 }
    }

    /// A check that nominates this candidate pair. Browsers ask for that in each.
    pub(super) fn check(&mut self) -> Vec<u8> {
        let mut transaction: TransactionId = [0; 12];
        transaction[..4].copy_from_slice(&self.mark);
        transaction[4..].copy_from_slice(&self.checks.to_be_bytes());
        self.checks += 1;
        let names = (self.remote.ufrag.as_str(), self.local.ufrag.as_str());
        let check = StunWriter::request(&transaction, names, PRIORITY, IceRole::Controlling(self.tie));
        check.nominating().signed(&self.remote.password)
    }

    /// A STUN message has come from `from`.
    pub(super) fn handle_input(&self, datagram: &[u8], from: SocketAddr) -> IceEvent {
        let Some(message) = StunMessage::parse(datagram) else { return IceEvent::Nothing };
        let transaction = message.transaction();
        let (mark, count) = transaction.split_at(4);
        let is_own = mark == self.mark && count < &self.checks.to_be_bytes()[..];
        match message.class() {
            Class::Request if self.is_for_us(&message) => {
                IceEvent::Check(StunWriter::success(&transaction, from).signed(&self.local.password))
            }
            Class::Success if is_own && message.is_authentic(&self.remote.password) => IceEvent::Proof,
            Class::Error if is_own => IceEvent::Refusal(message.error().unwrap_or_default()),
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
    fn the_first_answer_proves_the_pair() {
        let (mut agent, mut server) = pair();
        let check = agent.check();
        let pair = CandidatePair { from: LocalEndpoint::Udp(None), to: here() };
        let heard = server.handle_input(&StunMessage::parse(&check).unwrap(), pair, Now::from_micros(1));
        let StunOutcome::Selected(answer) = heard else { panic!("not nominated") };
        assert_eq!(agent.handle_input(&answer, here()), IceEvent::Proof);
        assert_eq!(
            IceAgent::new(credentials(), credentials()).handle_input(&answer, here()),
            IceEvent::Nothing,
            "of another session"
        );
        assert_eq!(agent.handle_input(&check, here()), IceEvent::Nothing, "our own check, come back");
    }

    #[test]
    fn a_server_that_checks_is_answered() {
        let (ours, theirs) = (credentials(), credentials());
        let (agent, mut server) = (IceAgent::new(ours.clone(), theirs.clone()), IceAgent::new(theirs, ours));
        let IceEvent::Check(answer) = agent.handle_input(&server.check(), here()) else { panic!("not answered") };
        assert_eq!(server.handle_input(&answer, here()), IceEvent::Proof);
        assert_eq!(agent.handle_input(&IceAgent::new(credentials(), credentials()).check(), here()), IceEvent::Nothing);
    }

    #[test]
    fn a_refusal_is_told_with_its_code() {
        let (mut agent, _) = pair();
        let transaction = StunMessage::parse(&agent.check()).unwrap().transaction();
        assert_eq!(
            agent.handle_input(&StunWriter::error(&transaction, 401, &[]).unsigned(), here()),
            IceEvent::Refusal(401)
        );
        assert_eq!(
            agent.handle_input(&StunWriter::error(b"of another !", 401, &[]).unsigned(), here()),
            IceEvent::Nothing
        );
    }
}
