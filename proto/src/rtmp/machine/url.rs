//! The pieces of an RTMP URL: clients spread path and query over `app`, `tcUrl` and the stream's key.

/// The same URL at another host; the port stays. `None` where it is no URL.
pub(super) fn at_host(tc_url: &str, host: &str) -> Option<String> {
    let (scheme, rest) = tc_url.split_once("://")?;
    let end = rest.find(['/', '?']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|digit| digit.is_ascii_digit());
    let port = authority.rsplit_once(':').map(|(_, port)| port).filter(|port| is_port(port));
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    // An IPv6 address stands in brackets (RFC 3986 section 3.2.2).
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    Some(format!("{scheme}://{host}{port}{path}"))
}

/// Path and query out of what a client sent: `app` and key joined, queries joined, each once. A key that is a whole URL,
/// as people type it into the second field of a camera's page, is the path by itself.
pub(super) fn join(app: &str, tc_url: &str, key: &str) -> (String, String) {
    let (app, app_query) = split(app);
    let (_, url_query) = split(tc_url);
    let (key, key_query) = split(key);
    let (app, key) = match path_of_url(key) {
        Some("") => (app, ""),
        Some(path) => ("", path),
        None => (app, key),
    };
    let parts = [app, key].map(|part| part.trim_matches('/'));
    let path: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let mut queries: Vec<&str> = Vec::new();
    for query in [app_query, url_query, key_query] {
        // The query of `app` is part of `tcUrl`, too, which may have the key behind it.
        let known = queries.iter().any(|known| query.trim_end_matches('/') == *known);
        if !query.is_empty() && !known {
            queries.push(query);
        }
    }
    (path.join("/"), queries.join("&"))
}

/// What stands behind the host of an RTMP URL; `None` where the text is none.
fn path_of_url(text: &str) -> Option<&str> {
    let (scheme, rest) = text.split_once("://")?;
    let is_rtmp = ["rtmp", "rtmps"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    is_rtmp.then(|| rest.split_once('/').map_or("", |(_, path)| path.trim_matches('/')))
}

fn split(text: &str) -> (&str, &str) {
    text.split_once('?').unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::query_value;

    fn joined(app: &str, tc_url: &str, key: &str) -> (String, String) {
        join(app, tc_url, key)
    }

    #[test]
    fn paths_are_joined_wherever_the_client_cut_them() {
        let path = |app, key| joined(app, "rtmp://h/x", key).0;
        assert_eq!(path("live", "cam"), "live/cam");
        assert_eq!(path("", "cam"), "cam");
        assert_eq!(path("cam", ""), "cam");
        assert_eq!(path("live/", "/a/b"), "live/a/b");
        assert_eq!(path("/", ""), "");
    }

    #[test]
    fn a_whole_url_as_key_is_the_path() {
        let url = "rtmp://h:1935/live/cam";
        for app in ["live/cam", "live", ""] {
            assert_eq!(joined(app, "rtmp://h/live", url).0, "live/cam");
        }
        assert_eq!(joined("live", "rtmp://h/live", "RTMPS://h/live/cam/?user=a"), ("live/cam".into(), "user=a".into()));
        assert_eq!(joined("live/cam", "rtmp://h/live/cam", "rtmp://h").0, "live/cam");
        assert_eq!(joined("live", "rtmp://h/live", "http://h/cam").0, "live/http://h/cam", "that is another mistake");
    }

    #[test]
    fn queries_are_kept_wherever_they_stand() {
        assert_eq!(joined("live", "rtmp://h/live", "cam?user=a&pass=b").1, "user=a&pass=b");
        assert_eq!(joined("cam?token=x", "rtmp://h/cam?token=x", "").1, "token=x");
        assert_eq!(joined("live", "rtmp://h/live?token=x", "cam").1, "token=x");
        assert_eq!(joined("live?a=1", "rtmp://h/live?a=1", "cam?b=2"), ("live/cam".into(), "a=1&b=2".into()));
    }

    #[test]
    fn another_host_has_the_same_port_and_path() {
        let moved = |url| at_host(url, "b.example");
        assert_eq!(moved("rtmp://a/live").as_deref(), Some("rtmp://b.example/live"));
        assert_eq!(moved("rtmps://u@a:1936/live?x=1").as_deref(), Some("rtmps://b.example:1936/live?x=1"));
        assert_eq!(moved("rtmp://[::1]/live").as_deref(), Some("rtmp://b.example/live"));
        assert_eq!(moved("rtmp://[::1]:99").as_deref(), Some("rtmp://b.example:99"));
        assert_eq!(at_host("rtmp://a:99/", "::2").as_deref(), Some("rtmp://[::2]:99/"));
        assert_eq!(moved("live"), None);
    }

    #[test]
    fn values_are_decoded() {
        assert_eq!(query_value("user=me&pass=p%40ss+w%2", "pass").as_deref(), Some("p@ss w%2"));
        assert_eq!(query_value("user=me&flag", "flag"), None);
        assert_eq!(query_value("", "user"), None);
    }
}
