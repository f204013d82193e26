//! ICE of an end that is lite (RFC 8445 section 2.5): it has addresses that everybody reaches, so it answers checks and
//! makes none. The other end, which is behind whatever it is behind, checks candidate pairs and says which one it is to
//! be. Pure.
//!
//! Nothing is sent to an address from which no authentic check has come; what is sent before is never more than what
//! came. A pair on which nothing authentic has been heard for half a minute is not used any more (RFC 7675 section
//! 5.1).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::time::Now;

use super::description::IceCredentials;
use super::stun::{Class, IceRole, StunMessage, StunWriter, TransactionId};

/// Pairs that are remembered: a browser with two families of addresses on three interfaces has six.
const PAIRS_MAX: usize = 16;

/// Of this end's questions: it decides nothing by them (RFC 8445 section 7.1.1), and never is in conflict about roles.
const PRIORITY: u32 = 1 << 24;
const TIE: u64 = 0;

/// For so long a pair is good after the last check on it, or what counts as one (RFC 7675 section 5.1).
const CONSENT: Duration = Duration::from_secs(30);

/// A pair of addresses: this end's and the other's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CandidatePair {
    /// This end of it.
    pub from: LocalEndpoint,
    /// The other end's address.
    pub to: SocketAddr,
}

/// This machine's end of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LocalEndpoint {
    /// The UDP port, at this address where that is known.
    Udp(Option<IpAddr>),
    /// A TCP connection, by a number of its own.
    Tcp(u64),
    /// An address at a TURN server, by a number of the allocation's own.
    Relay(u32),
}

/// What came of a datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StunOutcome {
    /// It is nobody's check: forged, of another session, or nothing that is answered.
    Nothing,
    /// This is to be sent back.
    Answer(Vec<u8>),
    /// The same, and from now on media takes this pair.
    Selected(Vec<u8>),
    /// The same, and the other end wants media to take another pair than before: it is to be asked there, see
    /// [`LiteAgent::ask`].
    Wanted(Vec<u8>),
    /// It was asked, and has answered: from now on media takes this pair.
    Moved,
}

/// One session's end.
#[derive(Clone, Debug)]
pub struct LiteAgent {
    local: IceCredentials,
    /// Those of the other end, when it has said them.
    remote: Option<IceCredentials>,
    /// Pairs that were proven, and when each was last.
    pairs: Vec<(CandidatePair, Now)>,
    selected: Option<CandidatePair>,
    /// A pair that the other end wants next, and the question that was sent there.
    wanted: Option<(CandidatePair, TransactionId)>,
}

impl LiteAgent {
    /// An end that has said these credentials, and was told those.
    pub const fn new(local: IceCredentials, remote: Option<IceCredentials>) -> Self {
        Self { local, remote, pairs: Vec::new(), selected: None, wanted: None }
    }

    /// What this end has said.
    pub const fn local(&self) -> &IceCredentials {
        &self.local
    }

    /// What the other end has said.
    pub const fn remote(&self) -> Option<&IceCredentials> {
        self.remote.as_ref()
    }

    /// ICE begins anew with other credentials on both ends (RFC 8445 section 9). The pair of before goes on being used
    /// until the other end has selected one.
    pub fn restart(&mut self, local: IceCredentials, remote: IceCredentials) {
        (self.local, self.remote) = (local, Some(remote));
        self.pairs.retain(|(pair, _)| Some(*pair) == self.selected);
    }

    /// The pair that media takes.
    pub const fn selected(&self) -> Option<CandidatePair> {
        self.selected
    }

    /// Whether authentic checks have come on this pair, so that things may be sent there.
    pub fn is_proven(&self, pair: CandidatePair) -> bool {
        self.pairs.iter().any(|(known, _)| *known == pair)
    }

    /// A check has come. `message` is what [`StunMessage::parse`] gave.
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
        // Who is lite never decides; an end that wants to be told is told so, and decides itself (RFC 8445 section 7.3.1.1).
        if let Some(IceRole::Controlled(_)) = message.role() {
            return StunOutcome::Answer(StunWriter::error(&transaction, 487, &[]).signed(&self.local.password));
        }
        self.note(pair, now);
        let answer = StunWriter::success(&transaction, pair.to).signed(&self.local.password);
        if !message.nominates() || self.selected == Some(pair) {
            return StunOutcome::Answer(answer);
        }
        // Browsers nominate again when they know a better pair: the last word counts. But a check shows only that its
        // sender knows the password, not that it is there: whoever writes somebody else's address on one must not have
        // media sent to them.
        if self.selected.is_some() {
            return StunOutcome::Wanted(answer);
        }
        self.selected = Some(pair);
        StunOutcome::Selected(answer)
    }

    /// Something else than a check has come on this pair that keeps it good. Clients that make no checks once they are
    /// connected (GStreamer with the libnice of Debian 12 and Ubuntu 24.04, ffmpeg's first WHIP muxer) were dropped
    /// after half a minute in the middle of their media.
    ///
    /// Who calls this has to know that the other end has written it, or that next to nothing is sent there. What SRTP
    /// has opened says as much as a check does: who has written it has the keys. It proves no new pair, and does not
    /// bring back one that has expired.
    pub fn keep(&mut self, pair: CandidatePair, now: Now) {
        if let Some((_, at)) = self.pairs.iter_mut().find(|(known, _)| *known == pair) {
            *at = now;
        }
    }

    /// The question to be sent on a pair that is wanted. `transaction`: random.
    pub fn ask(&mut self, pair: CandidatePair, transaction: TransactionId) -> Option<Vec<u8>> {
        let remote = self.remote.as_ref()?;
        self.wanted = Some((pair, transaction));
        let names = (remote.ufrag.as_str(), self.local.ufrag.as_str());
        Some(StunWriter::request(&transaction, names, PRIORITY, IceRole::Controlled(TIE)).signed(&remote.password))
    }

    /// The answer to the question: whoever sends it has got that, and is there.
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

    /// Whether the other end of this session has written it, now.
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

    /// Forgets pairs on which nothing was heard for long; false when the one that media takes is among them: the other
    /// end is gone.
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
    fn the_other_end_finds_the_pair_and_says_which_one_it_is() {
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
        assert!(matches!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Answer(_)), "said again");
        assert_eq!(agent.selected(), Some(pair(2)));
    }

    #[test]
    fn media_moves_only_to_who_answers_there() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        assert!(matches!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Wanted(_)), "another one");
        assert_eq!(agent.selected(), Some(pair(1)));
        let other: TransactionId = *b"another one!";
        let question = agent.ask(pair(2), other).unwrap();
        let question = StunMessage::parse(&question).unwrap();
        assert_eq!(question.username(), Some(("browser", "server")));
        assert!(question.is_authentic(&credentials("browser").password) && !question.nominates());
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
    fn strangers_are_not_answered() {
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
    fn an_answer_is_no_longer_than_the_check() {
        let mut agent = agent();
        let check = check().signed(&password());
        let v6 = CandidatePair { from: LocalEndpoint::Udp(None), to: "[2001:db8::1]:5000".parse().unwrap() };
        for pair in [pair(1), v6] {
            let StunOutcome::Answer(answer) = handle_input(&mut agent, &check, pair, at(0)) else { panic!() };
            assert!(answer.len() <= check.len(), "{} for {}", answer.len(), check.len());
        }
    }

    #[test]
    fn an_end_that_wants_to_be_told_is_told_to_decide() {
        let mut agent = agent();
        let check = StunWriter::request(&ID, ("server", "browser"), 7, IceRole::Controlled(1)).signed(&password());
        let StunOutcome::Answer(answer) = handle_input(&mut agent, &check, pair(1), at(0)) else { panic!() };
        assert_eq!(StunMessage::parse(&answer).unwrap().error(), Some(487));
        assert!(!agent.is_proven(pair(1)));
    }

    #[test]
    fn a_pair_is_good_for_half_a_minute() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        assert!(agent.expire(at(29)));
        handle_input(&mut agent, &check().signed(&password()), pair(1), at(29));
        assert!(agent.expire(at(58)) && !agent.expire(at(60)));
    }

    #[test]
    fn what_else_comes_keeps_a_pair_and_proves_none() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        agent.keep(pair(1), at(29));
        agent.keep(pair(2), at(29));
        assert!(agent.expire(at(58)) && !agent.is_proven(pair(2)));
        agent.keep(pair(2), at(58));
        assert!(!agent.expire(at(60)), "it is silent there");
        agent.keep(pair(1), at(60));
        assert!(!agent.is_proven(pair(1)), "too late");
    }

    #[test]
    fn media_goes_on_over_a_restart_until_a_pair_is_selected() {
        let mut agent = agent();
        let nomination = check().nominating().signed(&password());
        handle_input(&mut agent, &nomination, pair(1), at(0));
        handle_input(&mut agent, &check().signed(&password()), pair(2), at(0));
        agent.restart(credentials("server2"), credentials("browser2"));
        assert_eq!(
            (agent.selected(), agent.is_proven(pair(1)), agent.is_proven(pair(2))),
            (Some(pair(1)), true, false)
        );
        assert_eq!(handle_input(&mut agent, &nomination, pair(2), at(1)), StunOutcome::Nothing, "with the old ones");
        let again = StunWriter::request(&ID, ("server2", "browser2"), 7, IceRole::Controlling(1)).nominating();
        let again = again.signed(&credentials("server2").password);
        assert!(matches!(handle_input(&mut agent, &again, pair(3), at(1)), StunOutcome::Wanted(_)));
    }

    #[test]
    fn whoever_tries_many_pairs_makes_it_remember_few() {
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
