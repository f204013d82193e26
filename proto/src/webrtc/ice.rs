//! A sans-IO ICE lite agent (RFC 8445 section 2.5). It has publicly reachable addresses, so it only responds to
//! connectivity checks. The peer, which may be behind a NAT, checks the candidate pairs and nominates one.
//!
//! Nothing is sent to an address until an authenticated check arrives from it, and responses are never larger than the
//! checks. A pair expires after 30 seconds without authenticated traffic (RFC 7675 section 5.1).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::time::Now;

use super::description::IceCredentials;
use super::stun::{Class, IceRole, StunMessage, StunWriter, TransactionId};

/// Maximum number of candidate pairs. A dual-stack browser with three interfaces has six.
const PAIRS_MAX: usize = 16;

/// The priority and tie-breaker in our own checks (RFC 8445 section 7.1.1). Their values do not matter, because a lite
/// agent neither selects pairs nor competes for a role.
const PRIORITY: u32 = 1 << 24;
const TIE_BREAKER: u64 = 0;

/// How long a pair stays valid after the last check or equivalent traffic (RFC 7675 section 5.1).
const CONSENT: Duration = Duration::from_secs(30);

/// A local endpoint and a remote address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CandidatePair {
    /// The local endpoint.
    pub from: LocalEndpoint,
    /// The peer's address.
    pub to: SocketAddr,
}

/// The local side of a candidate pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LocalEndpoint {
    /// The UDP port, with the local IP address if known.
    Udp(Option<IpAddr>),
    /// A TCP connection, identified by a unique id.
    Tcp(u64),
    /// A relayed address on a TURN server, identified by the allocation's id.
    Relay(u32),
}

/// The result of handling a STUN message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StunOutcome {
    /// The message is ignored: it is forged, belongs to another session or needs no response.
    Nothing,
    /// Send this response.
    Answer(Vec<u8>),
    /// Send this response. The pair is now selected for media.
    Selected(Vec<u8>),
    /// Send this response. The peer has nominated a different pair, which must first be verified with
    /// [`LiteAgent::ask`].
    Wanted(Vec<u8>),
    /// The peer responded to our check, and the pair is now selected for media.
    Moved,
}

/// The ICE lite agent of one session.
#[derive(Clone, Debug)]
pub struct LiteAgent {
    local: IceCredentials,
    /// The peer's credentials, once known.
    remote: Option<IceCredentials>,
    /// Validated pairs and the time at which each was last confirmed.
    pairs: Vec<(CandidatePair, Now)>,
    selected: Option<CandidatePair>,
    /// A newly nominated pair and the transaction id of our check on it.
    wanted: Option<(CandidatePair, TransactionId)>,
}

impl LiteAgent {
    /// Creates an agent with the local and, if known, the remote credentials.
    pub const fn new(local: IceCredentials, remote: Option<IceCredentials>) -> Self {
        Self { local, remote, pairs: Vec::new(), selected: None, wanted: None }
    }

    /// Returns the local credentials.
    pub const fn local(&self) -> &IceCredentials {
        &self.local
    }

    /// Returns the peer's credentials.
    pub const fn remote(&self) -> Option<&IceCredentials> {
        self.remote.as_ref()
    }

    /// Restarts ICE with new credentials on both sides (RFC 8445 section 9). The selected pair stays in use until the
    /// peer nominates a new one.
    pub fn restart(&mut self, local: IceCredentials, remote: IceCredentials) {
        (self.local, self.remote) = (local, Some(remote));
        self.pairs.retain(|(pair, _)| Some(*pair) == self.selected);
    }

    /// Returns the pair that is selected for media.
    pub const fn selected(&self) -> Option<CandidatePair> {
        self.selected
    }

    /// Whether an authenticated check has arrived on this pair, which permits sending on it.
    pub fn is_proven(&self, pair: CandidatePair) -> bool {
        self.pairs.iter().any(|(known, _)| *known == pair)
    }

    /// Handles a connectivity check or a response. `message` comes from [`StunMessage::parse`].
    pub fn handle_input(&mut self, message: &StunMessage<'_>, pair: CandidatePair, now: Now) -> StunOutcome {
        if message.class() == Class::Success {
            return self.handle_response(message, pair, now);
        }
        if !self.is_ours(message) {
            return StunOutcome::Nothing;
        }
        let transaction = message.transaction();
        if message.class() == Class::Indication {
            return StunOutcome::Nothing;
        }
        let unknown: Vec<u16> = message.unknown().collect();
        if !unknown.is_empty() {
            return StunOutcome::Answer(StunWriter::error(&transaction, 420, &unknown).signed(&self.local.password));
        }
        // A lite agent is always controlled. A role conflict makes the peer take control (RFC 8445 section 7.3.1.1).
        if let Some(IceRole::Controlled(_)) = message.role() {
            return StunOutcome::Answer(StunWriter::error(&transaction, 487, &[]).signed(&self.local.password));
        }
        self.note(pair, now);
        let answer = StunWriter::success(&transaction, pair.to).signed(&self.local.password);
        if !message.nominates() || self.selected == Some(pair) {
            return StunOutcome::Answer(answer);
        }
        // Browsers nominate again when they find a better pair, and the latest nomination wins. However, a check proves
        // only that the sender knows the password, not that it owns the source address. Verify the new pair first, so
        // that a spoofed check cannot redirect media to a third party.
        if self.selected.is_some() {
            return StunOutcome::Wanted(answer);
        }
        self.selected = Some(pair);
        StunOutcome::Selected(answer)
    }

    /// Refreshes consent for a pair on traffic other than a check. Some clients stop sending checks once connected
    /// (GStreamer with the libnice of Debian 12 and Ubuntu 24.04, ffmpeg's first WHIP muxer) and would otherwise be
    /// dropped mid-stream after 30 seconds.
    ///
    /// The caller must know that the traffic came from the peer, or that almost nothing is sent on the pair. An
    /// authenticated SRTP packet is as good as a check, because its sender has the keys. This neither validates a new
    /// pair nor revives an expired one.
    pub fn keep(&mut self, pair: CandidatePair, now: Now) {
        if let Some((_, at)) = self.pairs.iter_mut().find(|(known, _)| *known == pair) {
            *at = now;
        }
    }

    /// Builds a check that verifies a newly nominated pair. `transaction` must be random.
    pub fn ask(&mut self, pair: CandidatePair, transaction: TransactionId) -> Option<Vec<u8>> {
        let remote = self.remote.as_ref()?;
        self.wanted = Some((pair, transaction));
        let names = (remote.ufrag.as_str(), self.local.ufrag.as_str());
        Some(
            StunWriter::request(&transaction, names, PRIORITY, IceRole::Controlled(TIE_BREAKER))
                .signed(&remote.password),
        )
    }

    /// Handles the response to our check, which proves that the peer is reachable at that address.
    fn handle_response(&mut self, message: &StunMessage<'_>, pair: CandidatePair, now: Now) -> StunOutcome {
        let is_asked = self.wanted == Some((pair, message.transaction()));
        let is_authentic = self.remote.as_ref().is_some_and(|remote| message.is_authentic(&remote.password));
        if !is_asked || !is_authentic {
            return StunOutcome::Nothing;
        }
        self.wanted = None;
        self.note(pair, now);
        self.selected = Some(pair);
        StunOutcome::Moved
    }

    /// Whether the message is authenticated with this session's current credentials.
    fn is_ours(&self, message: &StunMessage<'_>) -> bool {
        let Some((receiver, sender)) = message.username() else { return false };
        let knows = self.remote.as_ref().is_none_or(|remote| remote.ufrag == sender);
        matches!(message.class(), Class::Request | Class::Indication)
            && receiver == self.local.ufrag
            && knows
            && message.is_authentic(&self.local.password)
    }

    fn note(&mut self, pair: CandidatePair, now: Now) {
        if let Some((_, at)) = self.pairs.iter_mut().find(|(known, _)| *known == pair) {
            *at = now;
            return;
        }
        if self.pairs.len() >= PAIRS_MAX {
            let oldest = self.pairs.iter().enumerate().filter(|(_, (pair, _))| Some(*pair) != self.selected);
            if let Some((place, _)) = oldest.min_by_key(|(_, (_, at))| *at) {
                self.pairs.swap_remove(place);
            }
        }
        self.pairs.push((pair, now));
    }

    /// Removes pairs whose consent has expired. Returns `false` if the selected pair has expired, which means that the
    /// peer is gone.
    pub fn expire(&mut self, now: Now) -> bool {
        self.pairs.retain(|(_, at)| now.since(*at) < CONSENT);
        self.selected.is_none_or(|selected| self.is_proven(selected))
    }
}

#[cfg(test)]
mod tests {
    use super::super::stun::TransactionId;
    use super::*;

    const ID: TransactionId = *b"transaction!";

    fn credentials(name: &str) -> IceCredentials {
        IceCredentials { ufrag: name.into(), password: format!("the password of {name}") }
    }

    fn agent() -> LiteAgent {
        LiteAgent::new(credentials("server"), Some(credentials("browser")))
    }

    fn pair(port: u16) -> CandidatePair {
        CandidatePair { from: LocalEndpoint::Udp(None), to: SocketAddr::from(([192, 0, 2, 1], port)) }
    }

    fn at(seconds: u64) -> Now {
        Now::from_micros(seconds * 1_000_000)
    }

    fn check() -> StunWriter {
        StunWriter::request(&ID, ("server", "browser"), 7, IceRole::Controlling(1))
    }

    fn handle_input(agent: &mut LiteAgent, bytes: &[u8], pair: CandidatePair, now: Now) -> StunOutcome {
        agent.handle_input(&StunMessage::parse(bytes).unwrap(), pair, now)
    }

    fn password() -> String {
        credentials("server").password
    }

    #[test]
    fn peer_checks_and_nominates_pair() {
        let mut agent = agent();
        let StunOutcome::Answer(answer) = handle_input(&mut agent, &check().signed(&password()), pair(1), at(0)) else {
            panic!()
        };
        let answer = StunMessage::parse(&answer).unwrap();
        assert_eq!((answer.class(), answer.mapped_address()), (Class::Success, Some(pair(1).to)));
        assert!(answer.is_authentic(&password()) && answer.transaction() == ID);
        assert!(agent.is_proven(pair(1)) && !agent.is_proven(pair(2)) && agent.selected().is_none());
        let nomination = check().nominating().signed(&password());
        assert!(matches!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Selected(_)));
        assert!(matches!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Answer(_)), "repeated");
        assert_eq!(agent.selected(), Some(pair(2)));
    }

    #[test]
    fn new_pair_is_verified_before_switching() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        assert!(matches!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Wanted(_)), "new pair");
        assert_eq!(agent.selected(), Some(pair(1)));
        let other: TransactionId = *b"another one!";
        let request = agent.ask(pair(2), other).unwrap();
        let request = StunMessage::parse(&request).unwrap();
        assert_eq!(request.username(), Some(("browser", "server")));
        assert!(request.is_authentic(&credentials("browser").password) && !request.nominates());
        let answer = |transaction: &TransactionId, name: &str| {
            StunWriter::success(transaction, pair(9).to).signed(&credentials(name).password)
        };
        for (bytes, from) in [
            (answer(&ID, "browser"), pair(2)),
            (answer(&other, "stranger"), pair(2)),
            (answer(&other, "browser"), pair(1)),
        ] {
            assert_eq!(handle_input(&mut agent, &bytes, from, at(2)), StunOutcome::Nothing);
        }
        assert_eq!(handle_input(&mut agent, &answer(&other, "browser"), pair(2), at(2)), StunOutcome::Moved);
        assert_eq!(agent.selected(), Some(pair(2)));
        assert_eq!(handle_input(&mut agent, &answer(&other, "browser"), pair(2), at(2)), StunOutcome::Nothing, "once");
    }

    #[test]
    fn unauthenticated_messages_are_ignored() {
        let mut agent = agent();
        let of = |names, password: &str| StunWriter::request(&ID, names, 7, IceRole::Controlling(1)).signed(password);
        for bytes in [
            of(("server", "browser"), "a guess"),
            of(("another", "browser"), &password()),
            of(("server", "stranger"), &password()),
            check().unsigned(),
            StunWriter::success(&ID, pair(1).to).signed(&password()),
            StunWriter::success(&ID, pair(1).to).signed(&credentials("browser").password),
        ] {
            assert_eq!(handle_input(&mut agent, &bytes, pair(1), at(0)), StunOutcome::Nothing);
        }
        assert!(!agent.is_proven(pair(1)));
    }

    #[test]
    fn response_is_not_larger_than_check() {
        let mut agent = agent();
        let check = check().signed(&password());
        let v6 = CandidatePair { from: LocalEndpoint::Udp(None), to: "[2001:db8::1]:5000".parse().unwrap() };
        for pair in [pair(1), v6] {
            let StunOutcome::Answer(answer) = handle_input(&mut agent, &check, pair, at(0)) else { panic!() };
            assert!(answer.len() <= check.len(), "{} for {}", answer.len(), check.len());
        }
    }

    #[test]
    fn controlled_peer_gets_role_conflict() {
        let mut agent = agent();
        let check = StunWriter::request(&ID, ("server", "browser"), 7, IceRole::Controlled(1)).signed(&password());
        let StunOutcome::Answer(answer) = handle_input(&mut agent, &check, pair(1), at(0)) else { panic!() };
        assert_eq!(StunMessage::parse(&answer).unwrap().error(), Some(487));
        assert!(!agent.is_proven(pair(1)));
    }

    #[test]
    fn consent_expires_after_30_seconds() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        assert!(agent.expire(at(29)));
        handle_input(&mut agent, &check().signed(&password()), pair(1), at(29));
        assert!(agent.expire(at(58)) && !agent.expire(at(60)));
    }

    #[test]
    fn traffic_refreshes_only_validated_pairs() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        agent.keep(pair(1), at(29));
        agent.keep(pair(2), at(29));
        assert!(agent.expire(at(58)) && !agent.is_proven(pair(2)));
        agent.keep(pair(2), at(58));
        assert!(!agent.expire(at(60)), "the selected pair had no traffic");
        agent.keep(pair(1), at(60));
        assert!(!agent.is_proven(pair(1)), "too late");
    }

    #[test]
    fn restart_keeps_selected_pair() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        handle_input(&mut agent, &check().signed(&password()), pair(2), at(0));
        agent.restart(credentials("server2"), credentials("browser2"));
        assert_eq!(
            (agent.selected(), agent.is_proven(pair(1)), agent.is_proven(pair(2))),
            (Some(pair(1)), true, false)
        );
        assert_eq!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Nothing, "old credentials");
        let again = StunWriter::request(&ID, ("server2", "browser2"), 7, IceRole::Controlling(1)).nominating();
        let again = again.signed(&credentials("server2").password);
        assert!(matches!(handle_input(&mut agent, &again, pair(3), at(1)), StunOutcome::Wanted(_)));
    }

    #[test]
    fn pair_count_is_bounded() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        let check = check().signed(&password());
        for port in 2..1000 {
            handle_input(&mut agent, &check, pair(port), at(1));
        }
        assert_eq!(agent.pairs.len(), PAIRS_MAX);
        assert!(agent.is_proven(pair(1)) && agent.is_proven(pair(999)));
    }
}
