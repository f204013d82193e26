//! Converts a reported stream to and from the form that nodes save and share.

use url::Url;
use weft_proto::onvif::ReportedAddress;
use weft_serve::camera::SavedStream;
use weft_serve::pull::{host_and_port, login};

use crate::channel::wanted_profile;

/// Some cameras put the password, or a hash that works as one, into the URL under such a name.
const SECRET_NAMES: [&str; 3] = ["pass", "pwd", "auth"];

/// Returns `None` if the stream needs a login that `source` lacks.
pub(crate) fn to_saved(path: &str, source: &Url, stream: &ReportedAddress) -> Option<SavedStream> {
    if stream.login.is_some() && login(source).is_none() {
        return None;
    }
    let target = stream.target.to_ascii_lowercase();
    let (_, password) = login(source).unwrap_or_default();
    let is_in_target = |secret: &str| !secret.is_empty() && target.contains(&secret.to_ascii_lowercase());
    let has_password = is_in_target(&password) || source.password().is_some_and(is_in_target);
    let is_secret = has_password || SECRET_NAMES.into_iter().any(is_in_target);
    Some(SavedStream {
        path: path.to_owned(),
        address: address_of(source),
        profile: wanted_profile(source),
        is_encrypted: stream.scheme == "rtsps",
        port: stream.port,
        target: if is_secret { String::new() } else { stream.target.clone() },
        secret_target: is_secret.then(|| stream.target.clone()),
    })
}

/// Returns `None` if the stream was saved for another source.
pub(crate) fn from_saved(saved: SavedStream, source: &Url) -> Option<ReportedAddress> {
    let target = saved.secret_target.unwrap_or(saved.target);
    // Without the slash, a target such as `@elsewhere/` would change the host.
    if saved.address != address_of(source) || saved.profile != wanted_profile(source) || !target.starts_with('/') {
        return None;
    }
    let scheme = if saved.is_encrypted { "rtsps" } else { "rtsp" };
    Some(ReportedAddress { scheme: scheme.to_owned(), port: saved.port, target, login: None })
}

fn address_of(source: &Url) -> String {
    host_and_port(source.as_str()).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "onvif://admin:s%40cret@camera";

    fn save(stream: &str) -> Option<SavedStream> {
        to_saved("door", &Url::parse(SOURCE).unwrap(), &ReportedAddress::parse(stream).unwrap())
    }

    #[test]
    fn targets_with_passwords_are_secret() {
        for target in ["s@cret/main", "main?p=s%40cret", "user=admin_password=hash"] {
            let url = format!("rtsp://camera/{target}");
            let saved = save(&url).unwrap();
            assert_eq!(saved.target, "");
            assert_eq!(from_saved(saved, &Url::parse(SOURCE).unwrap()), ReportedAddress::parse(&url));
        }
        assert_eq!(save("rtsp://viewer:x@camera/main"), save("rtsp://camera/main"));
    }

    #[test]
    fn saved_stream_is_bound_to_its_source() {
        let saved = save("rtsps://elsewhere:7/main").unwrap();
        let load = |saved: SavedStream, source: &str| from_saved(saved, &Url::parse(source).unwrap());
        assert_eq!(load(saved.clone(), SOURCE), ReportedAddress::parse("rtsps://camera:7/main"));
        for source in ["onvif://other", "onvif://camera:81", "onvif://camera?profile=2"] {
            assert_eq!(load(saved.clone(), source), None);
        }
        assert_eq!(load(SavedStream { target: "@elsewhere/".into(), ..saved }, SOURCE), None);
    }
}
