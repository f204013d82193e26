//! The addresses that a camera reports for its services and streams.

/// A URL without its host. Cameras report `0.0.0.0`, an old address or one behind NAT, and could name a stranger's host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedAddress {
    /// In lower case.
    pub scheme: String,
    /// The port, or else the scheme's default.
    pub port: u16,
    /// The path and query. It begins with `/`.
    pub target: String,
    /// The user and the password, as the URL spells them.
    pub login: Option<(String, String)>,
}

impl ReportedAddress {
    /// Parses an HTTP or RTSP URL.
    pub fn parse(url: &str) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        let defaults = [("http", 80), ("https", 443), ("rtsp", 554), ("rtsps", 322)];
        let (_, default_port) = defaults.into_iter().find(|(name, _)| *name == scheme)?;
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let port = authority.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).filter(|port| *port != 0);
        let target = format!("/{}", target.strip_prefix('/').unwrap_or(target));
        let login = authority.rsplit_once('@').map(|(login, _)| {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            (user.to_owned(), password.to_owned())
        });
        Some(Self { scheme, port: port.unwrap_or(default_port), target, login })
    }
}
