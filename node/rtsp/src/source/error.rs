//! Classifies failed attempts to decide whether another backend may succeed.

use std::io::ErrorKind;

use weft_proto::rtsp::{Response, StatusCode};
use weft_serve::pull::SourceEnd;

use super::{ClientBackend, RtpTransport};

/// Why an attempt ended.
#[derive(Debug)]
pub(crate) struct AttemptError {
    pub(crate) end: SourceEnd,
    /// The status of the final response.
    pub(super) status: Option<StatusCode>,
    /// The redirect target.
    pub(super) moved: Option<String>,
    /// Media was received.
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
    /// An error response or a redirect. `has_login` is set if the URL contains credentials.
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

    /// Whether the server rejected the transport (RFC 2326 section 11.3.14).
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
        self.is_transport() || self.is_in_setup && is_refused && self.is_protocol_error()
    }

    /// Whether this error, from a later attempt with `backend`, explains more than the `earlier` one.
    pub(super) fn supersedes(&self, earlier: &Self, backend: ClientBackend) -> bool {
        let got_further = backend == ClientBackend::Own(RtpTransport::Datagrams) && !self.may_be_transport();
        earlier.is_transport() || !self.is_protocol_error() || got_further
    }

    /// Whether another form of the URL may work.
    pub(super) fn is_url(&self) -> bool {
        // 459 and 460: a track URL was used instead of the session URL, or vice versa.
        self.status.is_some_and(|status| matches!(status.code(), 400 | 404 | 451 | 459 | 460)) && self.moved.is_none()
    }

    /// Whether the server rejected only this request, leaving the session usable.
    pub(super) fn is_refusal(&self) -> bool {
        self.status.is_some_and(|status| status != StatusCode::UNAUTHORIZED)
            && !self.is_transport()
            && self.moved.is_none()
    }

    /// Whether this is a protocol error, as opposed to an authentication failure, a network error or a local stop.
    pub(super) fn is_protocol_error(&self) -> bool {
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
            // Closing the connection or not responding counts as rejecting the request.
            SourceEnd::Server(_) | SourceEnd::Closed => true,
            SourceEnd::TimedOut(what) => *what != super::client::NO_CONNECTION,
            SourceEnd::Broken(error) => matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe),
            _ => false,
        }
    }

    /// Whether `backend` is worth trying after this error.
    pub(super) fn wants(&self, backend: ClientBackend) -> bool {
        match backend {
            ClientBackend::Own(RtpTransport::Datagrams | RtpTransport::Group) => self.may_be_transport(),
            ClientBackend::Own(RtpTransport::Connection) | ClientBackend::Retina => {
                self.is_protocol_error() && !self.is_transport()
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
    fn protocol_errors_fall_back_to_retina() {
        let protocol_errors =
            [answered(400), answered(500), SourceEnd::Closed.into(), SourceEnd::TimedOut("no media").into()];
        assert!(protocol_errors.iter().all(|failed| failed.wants(ClientBackend::Retina)));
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
    fn missing_password_has_its_own_hint() {
        let message = |has_login| {
            AttemptError::refused("DESCRIBE", &Response::new(StatusCode::UNAUTHORIZED), None, has_login).end.to_string()
        };
        assert_eq!(message(true), "the server answered DESCRIBE with 401 Unauthorized: wrong user or password");
        assert_eq!(
            message(false),
            "the server answered DESCRIBE with 401 Unauthorized: add a user and a password to the URL"
        );
    }
}
