//! `sourceRedirect` and `fallback`: where readers are sent when a path has no stream.

use url::Url;
use weft_proto::id::PathName;

use super::model::{Config, PathSource};
use super::rules::report;
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

/// Where readers are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RedirectTarget {
    /// Another path of this cluster, over the reader's protocol.
    Path(PathName),
    /// A stream on another server, for the readers whose protocol has this scheme.
    Url(Box<Url>),
}

/// A longer chain of redirects counts as a loop.
const CHAIN_MAX: usize = 8;

impl RedirectTarget {
    pub(crate) fn of(keys: &KeySet, source: &PathSource) -> Result<Option<Self>, Violation> {
        let key = key_for(source);
        let text = if keys.is_set(key) { keys.text(key) } else { String::new() };
        let is_usable = |url: &Url| url.has_host() && matches!(url.scheme(), "rtsp" | "rtsps" | "http" | "https");
        let target = match text.strip_prefix('/') {
            Some(path) => PathName::new(path).ok().map(Self::Path),
            None if text.is_empty() && *source != PathSource::Redirect => return Ok(None),
            None => Url::parse(&text).ok().filter(is_usable).map(|url| Self::Url(Box::new(url))),
        };
        let message = format!("`{key}` expects a path like `/other`, or an RTSP or HTTP URL like `rtsp://host/other`");
        target.map(Some).ok_or_else(|| Violation::error(&[key, "source"], message))
    }
}

impl Config {
    /// Where to send a reader if this path has no stream. Loops are ignored, because some players follow them forever.
    pub fn redirect(&self, path: &PathName) -> Option<&RedirectTarget> {
        self.next_redirect(path).filter(|target| !self.leads_into_loop(target))
    }

    /// A `fallback` in `pathDefaults` also applies to its own target, where it is ignored.
    fn next_redirect(&self, path: &PathName) -> Option<&RedirectTarget> {
        // A disabled path has no stream, so its `fallback` applies.
        let (_, config) =
            self.path(path).filter(|(_, path)| !path.is_disabled || path.source != PathSource::Redirect)?;
        config.redirect.as_ref().filter(|target| !matches!(target, RedirectTarget::Path(to) if to == path))
    }

    fn leads_into_loop(&self, target: &RedirectTarget) -> bool {
        let mut chain = std::iter::successors(Some(target), |target| match target {
            RedirectTarget::Path(path) => self.next_redirect(path),
            RedirectTarget::Url(_) => None,
        });
        chain.nth(CHAIN_MAX).is_some()
    }
}

/// Reports redirects that cannot work.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        let (keys, key) = (KeySet::of_path(layers, name), key_for(&path.source));
        let violation = match RedirectTarget::of(&keys, &path.source) {
            Err(violation) => violation,
            Ok(Some(target)) if config.leads_into_loop(&target) => {
                Violation::warning(&[key], format!("path `{name}`: `{key}` leads into a loop and is ignored"))
            }
            Ok(_) if key == "fallback" && keys.is_set("sourceRedirect") && !keys.text("sourceRedirect").is_empty() => {
                Violation::warning(
                    &["sourceRedirect"],
                    format!("path `{name}`: `sourceRedirect` needs `source: redirect`"),
                )
            }
            Ok(_) => continue,
        };
        report(layers, Some(name), violation);
    }
}

const fn key_for(source: &PathSource) -> &'static str {
    if matches!(source, PathSource::Redirect) { "sourceRedirect" } else { "fallback" }
}
