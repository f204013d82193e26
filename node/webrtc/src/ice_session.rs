//! Matches WHIP and WHEP requests to an ICE session (RFC 9725 section 4.3.1). Requests can be reordered, so one from
//! before an ICE restart must not trigger another restart. [`super::session_request`] checks requests; the session
//! reports restarts.

use weft_proto::webrtc::description::IceCredentials;

use super::respond::HttpError;

/// The ICE credentials of both ends.
#[derive(Debug)]
pub(super) struct IceSession {
    remote: IceCredentials,
    /// The client's credentials before the last restart.
    before: Option<IceCredentials>,
    /// The local username fragment, which is unique and changes with each restart.
    tag: String,
    /// The client has sent a matching `If-Match` before, so it is required from now on.
    requires_if_match: bool,
}

/// The meaning of the credentials in a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IceUpdate {
    /// They belong to the current ICE session.
    Known,
    /// They belong to the previous ICE session.
    Late,
    /// They request an ICE restart.
    Restart(IceCredentials),
}

impl IceSession {
    /// The initial ICE session.
    pub(super) fn new(local: &IceCredentials, remote: IceCredentials) -> Self {
        Self { remote, before: None, tag: local.ufrag.clone(), requires_if_match: false }
    }

    /// Records an ICE restart.
    pub(super) fn restart(&mut self, local: &IceCredentials, remote: IceCredentials) {
        self.before = Some(std::mem::replace(&mut self.remote, remote));
        self.tag.clone_from(&local.ufrag);
    }

    /// Checks a request's `If-Match` against this ICE session. Many clients omit the header and are still served,
    /// unless they have sent it before.
    pub(super) fn check(&mut self, if_match: Option<&str>) -> Result<(), HttpError> {
        let Some(named) = if_match else {
            return if self.requires_if_match { Err(HttpError::PreconditionRequired) } else { Ok(()) };
        };
        // Compressing proxies make the tag weak, and the examples in RFC 9725 quote the asterisk.
        let mut tags = named.split(',').map(|tag| tag.trim().trim_start_matches("W/").trim_matches('"'));
        if tags.clone().any(|tag| tag == self.tag) {
            self.requires_if_match = true;
            return Ok(());
        }
        if tags.any(|tag| tag == "*") { Ok(()) } else { Err(HttpError::Stale) }
    }

    /// Classifies the credentials that the client sent.
    pub(super) fn handle_input(&self, received: Option<IceCredentials>) -> IceUpdate {
        match received {
            Some(received) if self.before.as_ref() == Some(&received) => IceUpdate::Late,
            Some(received) if received != self.remote => IceUpdate::Restart(received),
            _ => IceUpdate::Known,
        }
    }
}

/// The entity-tag of the ICE session with these local credentials (RFC 9110 section 8.8.3).
pub(super) fn entity_tag(local: &IceCredentials) -> String {
    format!("\"{}\"", local.ufrag)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(name: &str) -> IceCredentials {
        IceCredentials { ufrag: name.into(), password: format!("the password of {name}") }
    }

    fn status(checked: Result<(), HttpError>) -> u16 {
        checked.map_or_else(|failure| super::super::respond::HttpResponse::from(failure).status().as_u16(), |()| 204)
    }

    #[test]
    fn stale_etag_is_rejected() {
        let mut ice = IceSession::new(&credentials("first"), credentials("client"));
        let first = entity_tag(&credentials("first"));
        assert_eq!(status(ice.check(None)), 204, "If-Match is optional at first");
        for known in [&*first, "*", "\"*\"", "W/\"first\"", "\"other\", \"first\""] {
            assert_eq!(status(ice.check(Some(known))), 204, "{known}");
        }
        assert_eq!(status(ice.check(None)), 428);
        ice.restart(&credentials("second"), credentials("client2"));
        assert_eq!(status(ice.check(Some(&first))), 412);
        assert_eq!(status(ice.check(Some("\"second\""))), 204);
        assert_eq!(status(ice.check(Some("*"))), 204);
    }

    #[test]
    fn late_request_does_not_restart_ice() {
        let mut ice = IceSession::new(&credentials("first"), credentials("client"));
        assert_eq!(ice.handle_input(None), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client"))), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client2"))), IceUpdate::Restart(credentials("client2")));
        ice.restart(&credentials("second"), credentials("client2"));
        assert_eq!(ice.handle_input(Some(credentials("client2"))), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client"))), IceUpdate::Late);
    }
}
