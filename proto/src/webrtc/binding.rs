//! A sans-IO STUN client that discovers this node's mapped address (RFC 8489 section 3). It repeats the request
//! periodically to keep the NAT binding alive (RFC 8445 section 11).

use core::net::SocketAddr;
use core::time::Duration;

use crate::time::Now;

use super::retransmission::{RetransmitAction, RetransmitTimer};
use super::stun::{Class, StunMessage, StunMethod, StunWriter, TransactionId};

/// The interval between binding requests (Tr in RFC 8445 section 11).
const INTERVAL: Duration = Duration::from_secs(15);

/// A client for one address of a STUN server. The caller must filter out messages from other addresses.
#[derive(Clone, Debug)]
pub struct BindingClient {
    pending: Option<(TransactionId, RetransmitTimer)>,
    next_request_at: Now,
    mapped: Option<SocketAddr>,
    is_settled: bool,
}

impl BindingClient {
    /// Creates a client whose first request is due immediately.
    pub const fn new(now: Now) -> Self {
        Self { pending: None, next_request_at: now, mapped: None, is_settled: false }
    }

    /// Returns the mapped address, or `None` if the server is not responding.
    pub const fn mapped(&self) -> Option<SocketAddr> {
        self.mapped
    }

    /// Whether the first request has completed or timed out.
    pub const fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Returns the time at which to call [`Self::handle_timeout`].
    pub fn next_timeout(&self) -> Now {
        self.pending.map_or(self.next_request_at, |(_, timer)| timer.at())
    }

    /// Returns a request to send, if one is due. `transaction` is a random id that is used if the request is new.
    pub fn handle_timeout(&mut self, now: Now, transaction: TransactionId) -> Option<Vec<u8>> {
        if self.pending.is_none() && self.next_request_at <= now {
            self.pending = Some((transaction, RetransmitTimer::new(now, false)));
        }
        let (transaction, timer) = self.pending.as_mut()?;
        match timer.due(now) {
            RetransmitAction::Wait => None,
            RetransmitAction::Send => Some(StunWriter::binding(transaction).unsigned()),
            RetransmitAction::GiveUp => {
                self.settle(None, now);
                None
            }
        }
    }

    /// Handles a message from the server. Returns whether it was the response to the pending request.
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
        self.next_request_at = now.after(INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEN: &str = "192.0.2.7:40000";

    fn at(seconds: u64) -> Now {
        Now::from_micros(seconds * 1_000_000)
    }

    fn response(request: &[u8], seen: &str) -> Vec<u8> {
        let request = StunMessage::parse(request).unwrap();
        assert_eq!((request.class(), request.username()), (Class::Request, None));
        StunWriter::success(&request.transaction(), seen.parse().unwrap()).unsigned()
    }

    fn handle_input(client: &mut BindingClient, bytes: &[u8], now: Now) -> bool {
        client.handle_input(&StunMessage::parse(bytes).unwrap(), now)
    }

    #[test]
    fn refresh_updates_mapped_address() {
        let mut client = BindingClient::new(at(0));
        let request = client.handle_timeout(at(0), [1; 12]).unwrap();
        assert!(!client.is_settled());
        assert!(handle_input(&mut client, &response(&request, SEEN), at(0)));
        assert_eq!((client.mapped(), client.is_settled(), client.next_timeout()), (SEEN.parse().ok(), true, at(15)));
        assert_eq!(client.handle_timeout(at(14), [2; 12]), None);
        let request = client.handle_timeout(at(15), [2; 12]).unwrap();
        assert!(handle_input(&mut client, &response(&request, "192.0.2.7:40001"), at(15)));
        assert_eq!(client.mapped(), "192.0.2.7:40001".parse().ok());
    }

    #[test]
    fn only_matching_response_is_accepted() {
        let mut client = BindingClient::new(at(0));
        let request = client.handle_timeout(at(0), [1; 12]).unwrap();
        let seen = SEEN.parse().unwrap();
        assert!(
            !handle_input(&mut client, &StunWriter::success(&[2; 12], seen).unsigned(), at(0)),
            "another transaction"
        );
        assert!(!handle_input(&mut client, &request, at(0)), "a request is not a response");
        let response = response(&request, SEEN);
        assert!(handle_input(&mut client, &response, at(0)) && !handle_input(&mut client, &response, at(1)), "once");
    }

    #[test]
    fn timeout_clears_mapped_address() {
        let mut client = BindingClient::new(at(0));
        let request = client.handle_timeout(at(0), [1; 12]).unwrap();
        handle_input(&mut client, &response(&request, SEEN), at(0));
        let (mut now, mut sent) = (at(15), 0);
        while client.mapped().is_some() {
            sent += u32::from(client.handle_timeout(now, [2; 12]).is_some());
            now = client.next_timeout();
        }
        assert_eq!(sent, 7);
        assert_eq!(now, Now::from_micros(54_500_000 + 15_000_000), "the next request is scheduled");
        assert!(client.handle_timeout(now, [3; 12]).is_some());
    }

    #[test]
    fn error_response_completes_request() {
        let mut client = BindingClient::new(at(0));
        client.handle_timeout(at(0), [1; 12]).unwrap();
        assert!(handle_input(&mut client, &StunWriter::error(&[1; 12], 400, &[]).unsigned(), at(0)));
        assert!(client.is_settled() && client.mapped().is_none());
    }
}
