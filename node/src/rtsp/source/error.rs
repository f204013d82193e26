//! Why an attempt came to nothing, and whether another one may come to more.

use std::io::ErrorKind;

use weft_proto::rtsp::{Response, StatusCode};

use super::{ClientBackend, RtpTransport};
use crate::source::SourceEnd;

/// Why an attempt ended.
#[derive(Debug)]
pub(super) struct AttemptError {
    pub(super) end: SourceEnd,
    /// The status of the answer that it ended with.
    pub(super) status: Option<StatusCode>,
    /// Where the server sends to.
    pub(super) moved: Option<String>,
    /// Media had come.
    pub(super) has_played: bool,
    /// It ended at SETUP or PLAY, so the transport may be the cause.
    pub(super) is_in_setup: bool,
}

impl From<SourceEnd> for AttemptError {
    fn from(end: SourceEnd) -> Self {
        Self { end, status: None, moved: None, has_played: false, is_in_setup: false }
    }
}

impl AttemptError {
    /// A refusal, or another place to ask at. `has_login`: the URL has a user and a password.
    pub(super) fn refused(method: &str, response: &Response, moved: Option<String>, has_login: bool) -> Self {
        let status = response.status;
        let hint = match status {
            StatusCode::UNAUTHORIZED if !has_login => ": add a user and a password to the URL",
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ": wrong user or password",
            StatusCode::NOT_FOUND => ": no such stream",
            _ => "",
        };
        let answer = format!("{} {}", status.code(), response.reason);
        let end = SourceEnd::Server(format!("the server answered {method} with {}{hint}", answer.trim_end()));
        Self { end, status: Some(status), moved, has_played: false, is_in_setup: false }
    }

    /// The server does not do what it was asked for over this transport (RFC 2326 section 11.3.14).
    pub(super) fn is_transport(&self) -> bool {
        self.status == Some(StatusCode::UNSUPPORTED_TRANSPORT)
    }

    /// Marks the error of a SETUP or PLAY request.
    pub(super) fn in_setup(self) -> Self {
        Self { is_in_setup: true, ..self }
    }

    /// Whether another transport may work. Cameras refuse one with any status, by hanging up, or by not responding.
    pub(super) fn may_be_transport(&self) -> bool {
        let is_refused = self.status.is_some() || !matches!(self.end, SourceEnd::Server(_));
        self.is_transport() || self.is_in_setup && is_refused && self.is_of_protocol()
    }

    /// Whether this error, from a later attempt with `backend`, explains more than the `earlier` one.
    pub(super) fn supersedes(&self, earlier: &Self, backend: ClientBackend) -> bool {
        let got_further = backend == ClientBackend::Own(RtpTransport::Datagrams) && !self.may_be_transport();
        earlier.is_transport() || !self.is_of_protocol() || got_further
    }

    /// The server may know what was asked for by another URL.
    pub(super) fn is_url(&self) -> bool {
        // 459 and 460: the URL of a track where that of the session is wanted, and the other way round.
        self.status.is_some_and(|status| matches!(status.code(), 400 | 404 | 451 | 459 | 460)) && self.moved.is_none()
    }

    /// The server has refused this one thing, and goes on talking.
    pub(super) fn is_refusal(&self) -> bool {
        self.status.is_some_and(|status| status != StatusCode::UNAUTHORIZED)
            && !self.is_transport()
            && self.moved.is_none()
    }

    /// Whether it lay in how client and server speak: not in a password, the network, or what somebody here wants.
    pub(super) fn is_of_protocol(&self) -> bool {
        if self.has_played || self.moved.is_some() {
            return false;
        }
        if let Some(status) = self.status {
            return match status {
                StatusCode::UNAUTHORIZED => false,
                // DESCRIBE has shown that the stream exists and may be read.
                StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => self.is_in_setup,
                _ => true,
            };
        }
        match &self.end {
            // A server that hangs up or falls silent over a request does not like the request.
            SourceEnd::Server(_) | SourceEnd::Closed => true,
            SourceEnd::TimedOut(what) => *what != super::client::NO_CONNECTION,
            SourceEnd::Broken(error) => matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe),
            _ => false,
        }
    }

    /// Whether this backend may come to more.
    pub(super) fn wants(&self, backend: ClientBackend) -> bool {
        match backend {
            ClientBackend::Own(RtpTransport::Datagrams | RtpTransport::Group) => self.may_be_transport(),
            ClientBackend::Own(RtpTransport::Connection) | ClientBackend::Retina => {
                self.is_of_protocol() && !self.is_transport()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(code: u16) -> AttemptError {
        AttemptError::refused("SETUP", &Response::new(StatusCode::new(code).unwrap()), None, true)
    }

    #[test]
    fn a_second_opinion_is_asked_for_what_lies_in_the_protocol() {
        let of_protocol =
            [answered(400), answered(500), SourceEnd::Closed.into(), SourceEnd::TimedOut("no media").into()];
        assert!(of_protocol.iter().all(|failed| failed.wants(ClientBackend::Retina)));
        let connect = SourceEnd::Connect { host: "h".into(), error: ErrorKind::TimedOut.into() };
        let others = [answered(401), answered(404), connect.into(), SourceEnd::Stopped.into()];
        assert!(!others.iter().any(|failed| failed.wants(ClientBackend::Retina)));
        assert!(!AttemptError { has_played: true, ..SourceEnd::Closed.into() }.wants(ClientBackend::Retina));
    }

    const UDP: ClientBackend = ClientBackend::Own(RtpTransport::Datagrams);

    #[test]
    fn any_refused_setup_leads_to_the_next_transport() {
        let silent = [SourceEnd::Closed, SourceEnd::TimedOut("no answer to SETUP")].map(AttemptError::from);
        for failed in [400, 403, 404, 461, 500, 551].map(answered).into_iter().chain(silent) {
            let failed = failed.in_setup();
            assert!(failed.wants(UDP) && failed.wants(ClientBackend::Own(RtpTransport::Group)), "{failed:?}");
            assert_eq!(failed.wants(ClientBackend::Retina), !failed.is_transport(), "{failed:?}");
        }
        assert!(!answered(401).in_setup().wants(UDP), "retries with a wrong password lock some cameras");
        assert!(!answered(400).wants(UDP), "DESCRIBE names no transport");
    }

    #[test]
    fn first_refusal_is_reported_unless_udp_gets_further() {
        let tcp = answered(400).in_setup();
        assert!(!answered(461).in_setup().supersedes(&tcp, UDP));
        assert!(AttemptError::from(SourceEnd::TimedOut("no media")).supersedes(&tcp, UDP));
    }

    #[test]
    fn a_password_that_is_missing_is_not_called_wrong() {
        let said = |has_login| {
            AttemptError::refused("DESCRIBE", &Response::new(StatusCode::UNAUTHORIZED), None, has_login).end.to_string()
        };
        assert_eq!(said(true), "the server answered DESCRIBE with 401 Unauthorized: wrong user or password");
        assert_eq!(
            said(false),
            "the server answered DESCRIBE with 401 Unauthorized: add a user and a password to the URL"
        );
    }
}
