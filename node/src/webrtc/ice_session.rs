//! Which ICE session a request to a WHIP or WHEP session means (RFC 9725 section 4.3.1). Requests overtake each other: what was said
//! of the ICE session before a restart must not begin another one. [`super::request`] asks; the session itself tells of restarts.

use weft_proto::webrtc::description::IceCredentials;

use super::respond::HttpError;

/// What both ends have said of ICE.
#[derive(Debug)]
pub(super) struct IceSession {
    remote: IceCredentials,
    /// The client's before the last restart.
    before: Option<IceCredentials>,
    /// This end's name fragment, which is another one after each restart and nobody else's.
    tag: String,
    /// The client has named its ICE session once, and so knows that it has to.
    has_named: bool,
}

/// What new words of the client come to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IceUpdate {
    /// They are about the ICE session that there is.
    Known,
    /// They are about one that is over.
    Late,
    /// ICE is to begin anew with these.
    Restart(IceCredentials),
}

impl IceSession {
    /// The first one of a session.
    pub(super) fn new(local: &IceCredentials, remote: IceCredentials) -> Self {
        Self { remote, before: None, tag: local.ufrag.clone(), has_named: false }
    }

    /// ICE has begun anew.
    pub(super) fn restart(&mut self, local: &IceCredentials, remote: IceCredentials) {
        self.before = Some(std::mem::replace(&mut self.remote, remote));
        self.tag.clone_from(&local.ufrag);
    }

    /// Whether a request with this `If-Match` means this ICE session. Many clients name none, and go on being served; who has named
    /// one and names none is asked to.
    pub(super) fn check(&mut self, if_match: Option<&str>) -> Result<(), HttpError> {
        let Some(named) = if_match else {
            return if self.has_named { Err(HttpError::Unnamed) } else { Ok(()) };
        };
        // Proxies that compress make a tag weak, and the examples of RFC 9725 have the asterisk in quotes.
        let mut tags = named.split(',').map(|tag| tag.trim().trim_start_matches("W/").trim_matches('"'));
        if tags.clone().any(|tag| tag == self.tag) {
            self.has_named = true;
            return Ok(());
        }
        if tags.any(|tag| tag == "*") { Ok(()) } else { Err(HttpError::Stale) }
    }

    /// What it means that the client shows these credentials.
    pub(super) fn handle_input(&self, said: Option<IceCredentials>) -> IceUpdate {
        match said {
            Some(said) if self.before.as_ref() == Some(&said) => IceUpdate::Late,
            Some(said) if said != self.remote => IceUpdate::Restart(said),
            _ => IceUpdate::Known,
        }
    }
}

/// The entity-tag of the ICE session in which this end has said this (RFC 9110 section 8.8.3).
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
    fn who_names_another_ice_session_is_told_so() {
        let mut ice = IceSession::new(&credentials("first"), credentials("client"));
        let first = entity_tag(&credentials("first"));
        assert_eq!(status(ice.check(None)), 204, "it has never named one");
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
    fn what_comes_late_begins_nothing() {
        let mut ice = IceSession::new(&credentials("first"), credentials("client"));
        assert_eq!(ice.handle_input(None), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client"))), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client2"))), IceUpdate::Restart(credentials("client2")));
        ice.restart(&credentials("second"), credentials("client2"));
        assert_eq!(ice.handle_input(Some(credentials("client2"))), IceUpdate::Known);
        assert_eq!(ice.handle_input(Some(credentials("client"))), IceUpdate::Late);
    }
}
