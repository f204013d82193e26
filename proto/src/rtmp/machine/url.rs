//! RTMP URL handling. Clients spread the path and query across `app`, `tcUrl` and the stream key.

/// Replaces the host of `tc_url` and keeps the port. Returns `None` if `tc_url` is not a URL.
pub(super) fn at_host(tc_url: &str, host: &str) -> Option<String> {
    let (scheme, rest) = tc_url.split_once("://")?;
    let end = rest.find(['/', '?']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|digit| digit.is_ascii_digit());
    let port = authority.rsplit_once(':').map(|(_, port)| port).filter(|port| is_port(port));
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    // IPv6 addresses need brackets (RFC 3986 section 3.2.2).
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    Some(format!("{scheme}://{host}{port}{path}"))
}

/// Returns the path (`app` joined with the key) and the combined, deduplicated queries.
///
/// If the key is a full URL, its path is used alone. Users often paste the URL into a camera's stream key field.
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
        // `tcUrl` repeats the query of `app`, possibly followed by the key.
        let known = queries.iter().any(|known| query.trim_end_matches('/') == *known);
        if !query.is_empty() && !known {
            queries.push(query);
        }
    }
    (path.join("/"), queries.join("&"))
}

/// Returns the path of an RTMP URL, or `None` if `text` is not one.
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
    fn app_and_key_are_joined() {
        let path = |app, key| joined(app, "rtmp://h/x", key).0;
        assert_eq!(path("live", "cam"), "live/cam");
        assert_eq!(path("", "cam"), "cam");
        assert_eq!(path("cam", ""), "cam");
        assert_eq!(path("live/", "/a/b"), "live/a/b");
        assert_eq!(path("/", ""), "");
    }

    #[test]
    fn full_url_key_replaces_path() {
        let url = "rtmp://h:1935/live/cam";
        for app in ["live/cam", "live", ""] {
            assert_eq!(joined(app, "rtmp://h/live", url).0, "live/cam");
        }
        assert_eq!(joined("live", "rtmp://h/live", "RTMPS://h/live/cam/?user=a"), ("live/cam".into(), "user=a".into()));
        assert_eq!(joined("live/cam", "rtmp://h/live/cam", "rtmp://h").0, "live/cam");
        assert_eq!(joined("live", "rtmp://h/live", "http://h/cam").0, "live/http://h/cam", "not an RTMP URL");
    }

    #[test]
    fn queries_from_all_parts_are_merged() {
        assert_eq!(joined("live", "rtmp://h/live", "cam?user=a&pass=b").1, "user=a&pass=b");
        assert_eq!(joined("cam?token=x", "rtmp://h/cam?token=x", "").1, "token=x");
        assert_eq!(joined("live", "rtmp://h/live?token=x", "cam").1, "token=x");
        assert_eq!(joined("live?a=1", "rtmp://h/live?a=1", "cam?b=2"), ("live/cam".into(), "a=1&b=2".into()));
    }

    #[test]
    fn changing_host_keeps_port_and_path() {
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
