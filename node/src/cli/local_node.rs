//! Finds the API of a node on this machine in its file, and its token in its data folder.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use axum::http::HeaderValue;
use url::{Host, Url};
use weft_base::state::files::{API_ADDRESS, API_TOKEN};
use weft_base::sys::fs::data_search;
use weft_config::value::socket_file;
use weft_config::{Config, LoadSource};

use super::credentials::{bearer, only_line};

/// Where a node without a file serves its API.
const API_DEFAULT: &str = "http://127.0.0.1:9997";

/// Returns the local URL of the configured API.
pub(super) fn configured_api(source: &LoadSource) -> String {
    // The file may be in the middle of an edit, or not readable by this user.
    let Ok(loaded) = Config::load(source) else { return API_DEFAULT.to_owned() };
    let api = &loaded.config.api;
    if let Some(file) = &api.socket_file {
        return format!("unix://{}", file.display());
    }
    let bound = api.listener.address.resolve().ok().map(|address| address.ip()).filter(|ip| !ip.is_unspecified());
    let address = SocketAddr::new(bound.unwrap_or(Ipv4Addr::LOCALHOST.into()), api.listener.address.port);
    format!("{}://{address}", if api.listener.is_encrypted { "https" } else { "http" })
}

/// Returns a URL's address if it is certainly local. Names are not resolved, because a later lookup might differ.
pub(super) fn address(url: &Url) -> Option<SocketAddr> {
    let ip: IpAddr = match url.host()? {
        Host::Ipv4(ip) => ip.into(),
        Host::Ipv6(ip) => ip.into(),
        Host::Domain("localhost") => Ipv4Addr::LOCALHOST.into(),
        Host::Domain(_) => return None,
    };
    let is_own = || if_addrs::get_if_addrs().is_ok_and(|all| all.iter().any(|interface| interface.ip() == ip));
    (ip.is_loopback() || is_own()).then_some(SocketAddr::new(ip, url.port_or_known_default()?))
}

/// Whether the value of `--api` is certainly on this machine.
pub(super) fn is_local(api: &str) -> bool {
    socket_file(api).is_some() || api.parse().is_ok_and(|url| address(&url).is_some())
}

/// Returns the tokens of the data folders whose node listens at this URL. Any other local port could be a tunnel or
/// belong to another user.
pub(super) fn tokens(api: &str, source: &LoadSource) -> Vec<HeaderValue> {
    if !is_local(api) {
        return Vec::new();
    }
    let token = |folder: PathBuf| {
        if !is_same_listener(api, &only_line(&folder.join(API_ADDRESS)).ok()?) {
            return None;
        }
        bearer(&only_line(&folder.join(API_TOKEN)).ok()?).ok()
    };
    let mut tokens: Vec<HeaderValue> = folders(source).into_iter().filter_map(token).collect();
    tokens.dedup();
    tokens
}

/// Whether the value of `--api` leads to the address that a node has recorded.
fn is_same_listener(api: &str, recorded: &str) -> bool {
    let resolved_file = |address| socket_file(address)?.canonicalize().ok();
    if let Some(file) = resolved_file(api) {
        return resolved_file(recorded) == Some(file);
    }
    let asked = api.parse().ok().and_then(|url| address(&url));
    let (Some(asked), Ok(listens)) = (asked, recorded.parse::<SocketAddr>()) else { return false };
    listens == asked || listens.ip().is_unspecified() && listens.port() == asked.port()
}

/// Returns the candidate data folders: the configured one, then the defaults of the service and the container image.
pub(super) fn folders(source: &LoadSource) -> Vec<PathBuf> {
    // The file may be in the middle of an edit, or not readable by this user.
    let without_file = |_| Config::load(&LoadSource { file: None, search: Vec::new(), ..source.clone() });
    let mut folders = Vec::new();
    if let Ok(loaded) = Config::load(source).or_else(without_file) {
        // A relative folder depends on the node's working directory, which is often that of its file.
        let beside_file = loaded.file.and_then(|file| Some(file.parent()?.join(&loaded.config.data_dir)));
        folders.extend([loaded.config.data_dir].into_iter().chain(beside_file));
    }
    folders.extend(data_search());
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_sent_only_to_its_node() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [("weft.yml", "dataDir: ."), (API_ADDRESS.name, "[::]:7\n"), ("api.token", "x\n")] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        let sent = |url: &str| tokens(url, &LoadSource::file(folder.path().join("weft.yml")));
        for own in ["http://127.0.0.1:7", "https://localhost:7", "http://[::1]:7"] {
            assert_eq!(sent(own), ["Bearer x"], "{own}");
        }
        for other in ["http://127.0.0.1:8", "http://203.0.113.9:7", "http://localhost.example:7"] {
            assert!(sent(other).is_empty(), "{other}");
        }
    }
}
