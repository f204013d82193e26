//! Resolves session, track and redirect URLs for the client. It works on strings, because cameras often send unusable
//! URLs: `/live/`, `rtsp://rtsp://host/`, or an unreachable host.
//!
//! RFC 2326 appendix C.1.1 does not specify the base of a track's control attribute when the session also has one.
//! FFmpeg and live555 use the session's control URL, while others use the base of the description. There can therefore
//! be several candidate URLs, ordered with the most likely first.

use super::super::super::uri::without_user_info;
use super::super::super::{Response, StatusCode};

/// The URLs of one stream, without credentials.
#[derive(Debug)]
pub(super) struct SessionUrls {
    stream: String,
    /// The base URL of the description.
    base: String,
    /// The session-level control attribute, if it is an absolute URL.
    control: Option<String>,
    /// Candidate session URLs. The first is in use.
    session: Vec<String>,
}

impl SessionUrls {
    pub(super) fn of(stream: &str) -> Self {
        let stream = stream.to_owned();
        Self { base: stream.clone(), control: None, session: vec![stream.clone()], stream }
    }

    pub(super) fn stream(&self) -> &str {
        &self.stream
    }

    pub(super) fn session(&self) -> &str {
        self.session.first().unwrap_or(&self.stream)
    }

    /// Sets the base from `Content-Base` or `Content-Location`.
    pub(super) fn set_base(&mut self, raw: &str) {
        self.base = self.absolute(raw);
        self.session = distinct([self.base.clone(), self.stream.clone()]);
    }

    /// Applies the session-level `a=control` attribute.
    pub(super) fn set_session(&mut self, control: Option<&str>) {
        let control = control.map(str::trim).filter(|control| !matches!(*control, "" | "*"));
        let Some(control) = control else { return };
        let url = if has_scheme(control) { self.absolute(control) } else { join(&self.base, control) };
        self.control = has_scheme(control).then(|| url.clone());
        self.session = distinct([url, self.base.clone(), self.stream.clone()]);
    }

    /// Switches to the next candidate session URL. Returns `false` if there is none.
    pub(super) fn try_other_session(&mut self) -> bool {
        let others = self.session.len() > 1;
        if others {
            self.session.remove(0);
        }
        others
    }

    pub(super) fn track(&self, control: &str) -> Vec<String> {
        let control = control.trim();
        if matches!(control, "" | "*") {
            return distinct([self.base.clone(), self.stream.clone()]);
        }
        if has_scheme(control) {
            return vec![self.absolute(control)];
        }
        let root = control.starts_with('/').then(|| self.absolute(control));
        let bases = self.control.iter().chain([&self.base, &self.stream]);
        distinct(bases.map(|base| join(base, control)).chain(root))
    }

    /// Makes a URL from the server absolute.
    fn absolute(&self, raw: &str) -> String {
        let mut raw = raw.trim();
        // Strip a duplicated scheme, as in "rtsp://rtsp://host/".
        while let Some((_, rest)) = raw.split_once("://").filter(|(_, rest)| has_scheme(rest)) {
            raw = rest;
        }
        if has_scheme(raw) {
            return without_user_info(raw);
        }
        format!("{}/{}", origin(&self.stream), raw.trim_start_matches('/'))
    }
}

/// Joins a base and a relative control with one slash, or with none if the control is a query.
fn join(base: &str, control: &str) -> String {
    if control.starts_with('?') {
        return format!("{base}{control}");
    }
    format!("{}/{}", base.trim_end_matches('/'), control.trim_start_matches('/'))
}

fn distinct(urls: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut out = Vec::new();
    for url in urls {
        if !out.contains(&url) {
            out.push(url);
        }
    }
    out
}

/// Whether `text` starts with a scheme. "/to?url=rtsp://x" does not.
fn has_scheme(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme);
    scheme.is_some_and(|scheme| !scheme.is_empty() && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

/// Returns the `rtsp://host:port` part of a URL, including any credentials.
fn origin(url: &str) -> &str {
    let host = url.find("://").map_or(0, |colon| colon + 3);
    let end = url[host..].find(['/', '?']).map_or(url.len(), |slash| host + slash);
    &url[..end]
}

/// `user:password`, if the URL has it, and the host without its port.
fn login_and_host(url: &str) -> (Option<&str>, &str) {
    let origin = origin(url);
    let authority = origin.split_once("://").map_or(origin, |(_, authority)| authority);
    let (login, host) = authority.rsplit_once('@').map_or((None, authority), |(login, host)| (Some(login), host));
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    (login, host.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(host, |(host, _)| host))
}

/// See [`super::ClientMachine::moved`].
pub(super) fn moved(from: &str, response: &Response) -> Option<String> {
    if !is_redirect(response.status) {
        return None;
    }
    let to = response.headers.get("Location").map(str::trim).filter(|to| !to.is_empty())?;
    if !has_scheme(to) {
        return Some(format!("{}/{}", origin(from), to.trim_start_matches('/')));
    }
    let ((login, host), (other_login, other_host)) = (login_and_host(from), login_and_host(to));
    match login {
        Some(login) if other_login.is_none() && host.eq_ignore_ascii_case(other_host) => {
            let (scheme, rest) = to.split_once("://")?;
            Some(format!("{scheme}://{login}@{rest}"))
        }
        _ => Some(to.to_owned()),
    }
}

/// The redirects of RFC 2326 section 11.3 that carry a location, plus 307 and 308, which servers borrow from HTTP.
const fn is_redirect(status: StatusCode) -> bool {
    matches!(status.code(), 301 | 302 | 303 | 305 | 307 | 308)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(base: &str, control: &str) -> SessionUrls {
        let mut urls = SessionUrls::of("rtsp://h:8554/cam");
        if !base.is_empty() {
            urls.set_base(base);
        }
        urls.set_session(Some(control));
        urls
    }

    #[test]
    fn malformed_base_is_normalised() {
        for (raw, base) in [
            ("/live/", "rtsp://h:8554/live/"),
            ("rtsp://rtsp://h/x/", "rtsp://h/x/"),
            (" rtsp://me:pw@h/x ", "rtsp://h/x"),
            ("live", "rtsp://h:8554/live"),
        ] {
            let urls = urls(raw, "*");
            assert_eq!(urls.session(), base);
            assert_eq!(urls.track("t1")[0], format!("{}/t1", base.trim_end_matches('/')));
            assert_eq!(urls.track("t1")[1], "rtsp://h:8554/cam/t1", "falls back to the stream URL");
        }
    }

    #[test]
    fn session_control_url_is_preferred() {
        let mut urls = urls("rtsp://h/cam/", "rtsp://10.0.0.1/all?a=b");
        assert_eq!(urls.session(), "rtsp://10.0.0.1/all?a=b");
        assert_eq!(urls.track("rtsp://10.0.0.1/t1"), ["rtsp://10.0.0.1/t1"]);
        assert_eq!(urls.track("t1")[..2], ["rtsp://10.0.0.1/all?a=b/t1", "rtsp://h/cam/t1"]);
        assert!(urls.try_other_session());
        assert_eq!(urls.session(), "rtsp://h/cam/");
        assert!(urls.try_other_session() && !urls.try_other_session());
        assert_eq!(urls.session(), "rtsp://h:8554/cam");
    }

    #[test]
    fn relative_controls_are_resolved() {
        let urls = urls("", "all");
        assert_eq!(urls.session(), "rtsp://h:8554/cam/all");
        assert_eq!(urls.track("t1"), ["rtsp://h:8554/cam/t1"], "a relative session control is not a base");
        assert_eq!(urls.track("?track=1"), ["rtsp://h:8554/cam?track=1"]);
        assert_eq!(urls.track("/t1"), ["rtsp://h:8554/cam/t1", "rtsp://h:8554/t1"]);
        assert_eq!(urls.track("")[0], "rtsp://h:8554/cam");
    }

    #[test]
    fn redirect_keeps_credentials_on_same_host() {
        let to = |location: &str| {
            let response = Response::new(StatusCode::new(302).unwrap()).with("Location", location);
            moved("rtsp://me:p%40ss@cam.lan:554/a", &response)
        };
        assert_eq!(to("rtsp://CAM.lan:8554/b").as_deref(), Some("rtsp://me:p%40ss@CAM.lan:8554/b"));
        assert_eq!(to("rtsp://other.lan/b").as_deref(), Some("rtsp://other.lan/b"));
        assert_eq!(to("rtsp://you:x@cam.lan/b").as_deref(), Some("rtsp://you:x@cam.lan/b"));
        assert_eq!(to("/b?c=d").as_deref(), Some("rtsp://me:p%40ss@cam.lan:554/b?c=d"));
        assert_eq!(to(" "), None);
        assert_eq!(moved("rtsp://h/a", &Response::new(StatusCode::OK).with("Location", "rtsp://h/b")), None);
        assert_eq!(login_and_host("rtsp://me@[::1]:554/a"), (Some("me"), "[::1]"));
        assert_eq!(login_and_host("rtsp://[::1]/a"), (None, "[::1]"));
    }
}
