//! The client's side of an HTTP challenge (RFC 7616 and RFC 7617).

use crate::rtsp::Method;
use crate::rtsp::auth::Challenge;

/// A server's challenge, and how often it has been answered.
#[derive(Clone, Debug)]
pub struct HttpChallenge {
    challenge: Challenge,
    answers: u32,
}

impl HttpChallenge {
    /// Picks the strongest of several `WWW-Authenticate` values.
    pub fn choose<'a>(values: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        Challenge::choose(values).map(|challenge| Self { challenge, answers: 0 })
    }

    /// Whether the answer reveals the password.
    pub fn is_basic(&self) -> bool {
        self.challenge == Challenge::Basic
    }

    /// The value of `Authorization` for the next request. `nonce` is a new random string.
    pub fn answer(&mut self, method: &str, target: &str, (user, password): (&str, &str), nonce: &str) -> String {
        self.answers = self.answers.saturating_add(1);
        self.challenge.answer(&Method::from_name(method), target, user, password, (nonce, self.answers)).to_header()
    }
}
