//! A minimal cookie jar for HLS sessions (RFC 6265). Cookies are returned to the host that set them, or to hosts in
//! their domain.

use std::cell::RefCell;
use std::collections::VecDeque;

use url::Url;

/// Beyond this, the oldest cookie is evicted. A source has one session cookie, and load balancers add one or two.
const COOKIES_MAX: usize = 32;

/// The cookie size that browsers must support (section 6.1).
const COOKIE_BYTES_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct CookieJar(RefCell<VecDeque<Cookie>>);

#[derive(Debug)]
struct Cookie {
    host: String,
    /// The cookie also applies to subdomains.
    is_for_domain: bool,
    encrypted: bool,
    name: String,
    value: String,
}

impl CookieJar {
    /// Stores the cookie from a `Set-Cookie` header.
    pub(super) fn set(&self, url: &Url, header: &str) {
        let mut parts = header.split(';');
        let Some((name, value)) = parts.next().and_then(|pair| pair.split_once('=')) else { return };
        let (name, value) = (name.trim(), value.trim());
        let Some(host) = url.host_str().filter(|_| !name.is_empty() && header.len() <= COOKIE_BYTES_MAX) else {
            return;
        };
        // A domain without a dot is a top-level domain.
        let domain = parts.clone().filter_map(|part| part.split_once('=')).find_map(|(name, value)| {
            let domain = value.trim().trim_start_matches('.').to_ascii_lowercase();
            (name.trim().eq_ignore_ascii_case("domain") && !domain.is_empty()).then_some(domain)
        });
        if domain
            .as_deref()
            .is_some_and(|domain| domain != host && !(domain.contains('.') && is_subdomain(url, domain)))
        {
            return;
        }
        let (host, is_for_domain) = domain.map_or_else(|| (host.to_owned(), false), |domain| (domain, true));
        let is_expired = parts.clone().any(|part| part.trim().eq_ignore_ascii_case("max-age=0"));
        let encrypted = parts.any(|part| part.trim().eq_ignore_ascii_case("secure"));
        let mut kept = self.0.borrow_mut();
        kept.retain(|cookie| cookie.host != host || cookie.name != name);
        if is_expired {
            return;
        }
        if kept.len() == COOKIES_MAX {
            kept.pop_front();
        }
        kept.push_back(Cookie { host, is_for_domain, encrypted, name: name.to_owned(), value: value.to_owned() });
    }

    /// The `Cookie` header for a request, if any cookies match.
    pub(super) fn header(&self, url: &Url) -> Option<String> {
        let is_encrypted = url.scheme() == "https";
        let kept = self.0.borrow();
        let own = kept
            .iter()
            .filter(|cookie| {
                url.host_str() == Some(&cookie.host) || cookie.is_for_domain && is_subdomain(url, &cookie.host)
            })
            .filter(|cookie| is_encrypted || !cookie.encrypted)
            .map(|cookie| format!("{}={}", cookie.name, cookie.value));
        let all = own.collect::<Vec<_>>().join("; ");
        (!all.is_empty()).then_some(all)
    }
}

/// Whether the host is a subdomain of `domain` (section 5.1.3). IP addresses never match.
fn is_subdomain(url: &Url, domain: &str) -> bool {
    url.domain().and_then(|host| host.strip_suffix(domain)).is_some_and(|name| name.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_are_scoped_to_host() {
        let url = |text: &str| Url::parse(text).unwrap();
        let cookies = CookieJar::default();
        cookies.set(&url("http://a/x"), "session=1; Path=/; HttpOnly");
        cookies.set(&url("https://a/x"), "other = 2; Secure");
        cookies.set(&url("http://b/x"), "session=3");
        cookies.set(&url("http://b/x"), "no cookie");
        assert_eq!(cookies.header(&url("http://a/y")).as_deref(), Some("session=1"));
        assert_eq!(cookies.header(&url("https://a/y")).as_deref(), Some("session=1; other=2"));
        cookies.set(&url("http://a/x"), "session=; Max-Age=0");
        cookies.set(&url("http://b/x"), "session=4");
        assert_eq!(cookies.header(&url("http://a/y")), None);
        assert_eq!(cookies.header(&url("http://b:81/y")).as_deref(), Some("session=4"));
    }

    #[test]
    fn domain_cookies_match_subdomains() {
        let url = |text: &str| Url::parse(text).unwrap();
        let cookies = CookieJar::default();
        cookies.set(&url("http://a.example.test/x"), "pass=1; Domain=.Example.test; Path=/");
        for (host, cookie) in [
            ("http://a.example.test/", Some("pass=1")),
            ("http://b.example.test/", Some("pass=1")),
            ("http://example.test/", Some("pass=1")),
            ("http://badexample.test/", None),
            ("http://test/", None),
        ] {
            assert_eq!(cookies.header(&url(host)).as_deref(), cookie, "{host}");
        }
        // Foreign and top-level domains are rejected.
        cookies.set(&url("http://a.example.test/x"), "other=1; Domain=example.org");
        cookies.set(&url("http://a.example.test/x"), "all=1; Domain=test");
        cookies.set(&url("http://127.0.0.1/x"), "address=1; Domain=0.0.1");
        assert_eq!(cookies.header(&url("http://a.example.test/")).as_deref(), Some("pass=1"));
        assert_eq!(cookies.header(&url("http://1.0.0.1/")), None);
    }
}
