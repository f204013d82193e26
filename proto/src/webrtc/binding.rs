//! Asking a STUN server where this node is seen to come from (RFC 8489 section 3), again and again: so a NAT in between keeps its
//! binding (RFC 8445 section 11). Pure.

use core::net::SocketAddr;
use core::time::Duration;

use crate::time::Now;

use super::retransmission::{RetransmitAction, RetransmitTimer};
use super::stun::{Class, StunMessage, StunMethod, StunWriter, TransactionId};

/// How often it is asked (RFC 8445 section 11: Tr).
const INTERVAL: Duration = Duration::from_secs(15);

/// One server at one of its addresses. What comes from elsewhere must not get here.
#[derive(Clone, Debug)]
pub struct BindingClient {
    pending: Option<(TransactionId, RetransmitTimer)>,
    ask_at: Now,
    mapped: Option<SocketAddr>,
    is_settled: bool,
}

impl BindingClient {
    /// Asks at once.
    pub const fn new(now: Now) -> Self {
        Self { pending: None, ask_at: now, mapped: None, is_settled: false }
    }

    /// Where the server has seen this node, as long as it answers.
    pub const fn mapped(&self) -> Option<SocketAddr> {
        self.mapped
    }

    /// Whether it has answered, or is known not to.
    pub const fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// When [`Self::handle_timeout`] is to be called.
    pub fn next_timeout(&self) -> Now {
        self.pending.map_or(self.ask_at, |(_, times)| times.at())
    }

    /// What is to be sent now. `transaction` is random, for the next question.
    pub fn handle_timeout(&mut self, now: Now, transaction: TransactionId) -> Option<Vec<u8>> {
        if self.pending.is_none() && self.ask_at <= now {
            self.pending = Some((transaction, RetransmitTimer::new(now, false)));
        }
        let (transaction, times) = self.pending.as_mut()?;
        match times.due(now) {
            RetransmitAction::Wait => None,
            RetransmitAction::Send => Some(StunWriter::binding(transaction).unsigned()),
            RetransmitAction::GiveUp => {
                self.settle(None, now);
                None
            }
        }
    }

    /// The server has sent this. Whether it is an answer to what was asked.
    pub fn handle_input(&mut self, message: &StunMessage<'_>, now: Now) -> bool {
        let is_ours = message.method() == StunMethod::Binding
            && self.pending.is_some_and(|(transaction, _)| transaction == message.transaction());
        match message.class() {
            Class::Success if is_ours => self.settle(message.mapped_address(), now),
            Class::Error if is_ours => self.settle(None, now),
            _ => return false,
        }
        true
    }

    fn settle(&mut self, mapped: Option<SocketAddr>, now: Now) {
        (self.pending, self.mapped, self.is_settled) = (None, mapped, true);
        self.ask_at = now.after(INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEN: &str = "192.0.2.7:40000";

    fn at(seconds: u64) -> Now {
        Now::from_micros(seconds * 1_000_000)
    }

    fn answer(question: &[u8], seen: &str) -> Vec<u8> {
        let question = StunMessage::parse(question).unwrap();
        assert_eq!((question.class(), question.username()), (Class::Request, None));
        StunWriter::success(&question.transaction(), seen.parse().unwrap()).unsigned()
    }

    fn handle_input(client: &mut BindingClient, bytes: &[u8], now: Now) -> bool {
        client.handle_input(&StunMessage::parse(bytes).unwrap(), now)
    }

    #[test]
    fn it_is_asked_again_and_the_last_answer_counts() {
        let mut client = BindingClient::new(at(0));
        let question = client.handle_timeout(at(0), [1; 12]).unwrap();
        assert!(!client.is_settled());
        assert!(handle_input(&mut client, &answer(&question, SEEN), at(0)));
        assert_eq!((client.mapped(), client.is_settled(), client.next_timeout()), (SEEN.parse().ok(), true, at(15)));
        assert_eq!(client.handle_timeout(at(14), [2; 12]), None);
        let question = client.handle_timeout(at(15), [2; 12]).unwrap();
        assert!(handle_input(&mut client, &answer(&question, "192.0.2.7:40001"), at(15)));
        assert_eq!(client.mapped(), "192.0.2.7:40001".parse().ok());
    }

    #[test]
    fn only_the_answer_to_the_question_counts() {
        let mut client = BindingClient::new(at(0));
        let question = client.handle_timeout(at(0), [1; 12]).unwrap();
        let seen = SEEN.parse().unwrap();
        assert!(
            !handle_input(&mut client, &StunWriter::success(&[2; 12], seen).unsigned(), at(0)),
            "another transaction"
        );
        assert!(!handle_input(&mut client, &question, at(0)), "a question");
        let answer = answer(&question, SEEN);
        assert!(handle_input(&mut client, &answer, at(0)) && !handle_input(&mut client, &answer, at(1)), "once");
    }

    #[test]
    fn the_address_goes_when_the_server_answers_no_more() {
        let mut client = BindingClient::new(at(0));
        let question = client.handle_timeout(at(0), [1; 12]).unwrap();
        handle_input(&mut client, &answer(&question, SEEN), at(0));
        let (mut now, mut said) = (at(15), 0);
        while client.mapped().is_some() {
            said += u32::from(client.handle_timeout(now, [2; 12]).is_some());
            now = client.next_timeout();
        }
        assert_eq!(said, 7);
        assert_eq!(now, Now::from_micros(54_500_000 + 15_000_000), "and it is asked again");
        assert!(client.handle_timeout(now, [3; 12]).is_some());
    }

    #[test]
    fn an_error_settles_it_too() {
        let mut client = BindingClient::new(at(0));
        client.handle_timeout(at(0), [1; 12]).unwrap();
        assert!(handle_input(&mut client, &StunWriter::error(&[1; 12], 400, &[]).unsigned(), at(0)));
        assert!(client.is_settled() && client.mapped().is_none());
    }
}
