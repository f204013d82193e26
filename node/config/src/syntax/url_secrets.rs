//! Hides the secrets in the URLs of sources and servers. The rest stays readable, because it tells cameras apart.

use super::forward_url;

/// The placeholder for a secret.
pub(crate) const REDACTED: &str = "<redacted>";

/// A parameter with one of these in its name is a secret. Cameras use names such as `pwd`, `psw` and `loginpas`.
const SECRET_NAMES: [&str; 10] = ["pas", "pw", "psw", "token", "secret", "auth", "sig", "jwt", "credential", "session"];

/// Redacts a text that is or contains a URL.
pub(crate) fn redacted(text: &str) -> String {
    let Some((scheme, rest)) = text.split_once("://") else { return text.to_owned() };
    if scheme == "srt" {
        return without_secret_options(text).unwrap_or_else(|| text.to_owned());
    }
    if matches!(scheme, "rtmp" | "rtmps") && text.contains(['?', '#']) {
        // The stream key and tokens are secrets too.
        return forward_url::redacted(text).shown;
    }
    let (authority, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let authority = without_password(authority).unwrap_or_else(|| authority.to_owned());
    // In a command, the end of the URL is not known.
    let target = if is_scheme(scheme) { without_secret_parameters(target) } else { target.to_owned() };
    format!("{scheme}://{authority}{target}")
}

fn without_password(authority: &str) -> Option<String> {
    let (credentials, host) = authority.rsplit_once('@')?;
    let (user, password) = credentials.split_once(':')?;
    (!password.is_empty()).then(|| format!("{user}:{REDACTED}@{host}"))
}

/// Some cameras take parameters in the path, and separate them with `_`. A secret may contain that, so only `&` ends it.
fn without_secret_parameters(target: &str) -> String {
    let redact = |part: &str| {
        let names_secret = |at: &usize| {
            let name = part[..*at].rsplit(['/', '?', '=']).next().unwrap_or_default().to_ascii_lowercase();
            at + 1 < part.len() && (name.ends_with("key") || SECRET_NAMES.iter().any(|word| name.contains(word)))
        };
        let secret = part.match_indices('=').map(|(at, _)| at).find(names_secret);
        secret.map_or_else(|| part.to_owned(), |at| format!("{}={REDACTED}", &part[..at]))
    };
    target.split('&').map(redact).collect::<Vec<_>>().join("&")
}

/// Redacts the options of an `srt://` URL that hold secrets: the passphrase, and a stream id with more than a path.
pub(crate) fn without_secret_options(url: &str) -> Option<String> {
    let is_plain = |id: &str| {
        ["read:", "publish:"]
            .iter()
            .any(|action| id.strip_prefix(action).is_some_and(|path| !path.contains([':', '%'])))
    };
    let redact = |pair: &str| match pair.split_once('=') {
        Some((name @ ("passphrase" | "streamid"), value)) if name == "passphrase" || !is_plain(value) => {
            format!("{name}={REDACTED}")
        }
        _ => pair.to_owned(),
    };
    let (base, query) = url.split_once('?')?;
    Some(format!("{base}?{}", query.split('&').map(redact).collect::<Vec<_>>().join("&"))).filter(|shown| shown != url)
}

/// Writes the scheme of a URL in lower case.
pub(crate) fn with_lowercase_scheme(text: &str) -> String {
    match text.split_once("://") {
        Some((scheme, rest)) if is_scheme(scheme) => format!("{}://{rest}", scheme.to_ascii_lowercase()),
        _ => text.to_owned(),
    }
}

fn is_scheme(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || c == '+')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_in_path_and_query_are_hidden() {
        for url in [
            "http://cam/video?user=a&pwd=SECRET",
            "http://cam/videostream.cgi?loginuse=a&loginpas=SECRET&resolution=32",
            "rtsp://cam/user=admin&password=SECRET&channel=1",
            "rtsp://cam/user=admin_password=SECRET",
            "rtsp://me:SECRET@host/cam?user=a&Pass=SECRET",
            "https://hooks/in?key=SECRET",
            "rtsp://cam/passage?channel=1&videokeyframeinterval=30&password=",
        ] {
            assert_eq!(redacted(url), url.replace("SECRET", REDACTED));
        }
    }
}
