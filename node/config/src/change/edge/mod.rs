//! Derives the part of the shared configuration that an edge gets. A thief must find no secret in it that is not needed
//! for work at that site.
//!
//! `exposure` classifies the keys, and `paths` and `logins` rewrite them.

mod exposure;
mod logins;
mod paths;
#[cfg(test)]
mod tests;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value as Json, json};
use url::{Host, Url};
use weft_cluster::ownership::PathScope;
use weft_proto::id::PathName;

use self::exposure::KeyExposure;
pub use self::logins::PasswordHashes;
use crate::keys::GLOBAL;
pub use crate::keys::edge_profile::EdgeProfile;
use crate::keys::edge_profile::{AT_CORE, CORE_HOST, WITHHELD_PATH};
use crate::keys::layers::Layers;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::records::Records;
use crate::records::protections::Protection;
use crate::settings::auth::{self, AccessLink, is_localhost};
use crate::settings::paths::Paths;
use crate::syntax::error::Origin;

/// The edge for which a configuration is derived.
pub struct EdgeSite {
    /// Its name.
    pub name: String,
    /// Its zone.
    pub zone: String,
    /// Its scope.
    pub scope: PathScope,
    /// The paths that it owns, or has just owned.
    pub owned: Vec<PathName>,
}

/// Derives one edge's configuration. Equal inputs give equal results on every core node.
pub struct EdgeProjection<'a> {
    /// The cluster's configuration.
    pub shared: &'a SharedConfig,
    /// The edge.
    pub site: &'a EdgeSite,
    /// A secret of the core nodes.
    pub key: &'a [u8; 32],
    /// Tells this cluster's password hashes from those of others. When it changes, sessions on edges end.
    pub salt: u64,
    /// The hashes that have been computed.
    pub hashes: &'a PasswordHashes,
}

impl EdgeProjection<'_> {
    /// Blocks, for some tens of milliseconds for each password that has no hash yet.
    pub fn derive(&self) -> SharedConfig {
        let global = self.shared.global.keys().filter_map(|key| Some((key.to_owned(), self.global(key)?)));
        let edge = EdgeProfile { scope: self.site.scope.patterns(), accepts_proofs: self.accepts_proofs() };
        SharedConfig { global: global.collect(), path_defaults: self.defaults(), paths: self.paths(), edge: Some(edge) }
    }

    /// Of the records, an edge gets only the links to its paths, without their makers, and the renames and protections
    /// within its scope, without their notes.
    pub fn own_records(&self, all: &Records) -> Records {
        let mut layers = Layers::default();
        layers.replace_shared(&self.shared.only([]), &Origin::Default);
        let (auth, _) = auth::read(&layers, &Paths::default());
        let links =
            all.links.iter().filter(|link| self.site.scope.may_overlap(link.path.as_str()) && link.is_upheld(&auth));
        let mut renames = all.renames(self.shared);
        renames.retain(|rename| self.site.scope.contains(&rename.from) && self.site.scope.contains(&rename.to));
        let mut past_names = all.past_names.clone();
        past_names.retain(|past| self.site.scope.contains(&past.name) && self.site.scope.contains(&past.camera));
        let protections = all.protections.iter().filter(|protection| self.site.scope.contains(&protection.path));
        let protections = protections.map(|it| Protection { note: String::new(), ..it.clone() }).collect();
        let links = links.cloned().map(AccessLink::anonymous).collect();
        Records { links, renames, past_names, protections, ..Records::default() }
    }

    fn global(&self, key: &str) -> Option<Json> {
        // The list of users is not among these. It has a filter of its own, which copies only what the edge gets.
        let value = self.shared.global.others().get(key).unwrap_or(&Json::Null);
        let records = || value.as_array().into_iter().flatten();
        match KeyExposure::of(&GLOBAL, key)? {
            KeyExposure::Public => Some(value.clone()),
            KeyExposure::Users => self.users(),
            KeyExposure::Roles => Some(records().filter_map(|role| self.with_relevant_permissions(role)).collect()),
            KeyExposure::Permissions => Some(records().filter(|it| self.is_relevant(it)).cloned().collect()),
            KeyExposure::Endpoint => Some(self.server(value, is_local)),
            KeyExposure::Jwks => Some(self.server(value, is_public)),
            KeyExposure::Issuers => {
                Some(records().map(|it| with_field(it, "jwks", self.server(&it["jwks"], is_public))).collect())
            }
            // An edge without paths has nothing to report.
            KeyExposure::Webhooks => (!self.site.scope.is_empty()).then(|| webhooks(records())),
            _ => None,
        }
    }

    /// Returns the URL of an authentication server if the edge may know it, or else a placeholder.
    fn server(&self, url: &Json, may_know: impl Fn(&Url) -> bool) -> Json {
        match text(url) {
            "" => url.clone(),
            url if Url::parse(url).is_ok_and(|url| may_know(&url)) => url.into(),
            url => format!("https://{CORE_HOST}/{}", self.tag(&["server", url])).into(),
        }
    }

    /// Returns a text that changes with its inputs, and tells nothing about them without the key.
    fn tag(&self, parts: &[&str]) -> String {
        let message = format!("weft edge settings\0{}", parts.join("\0"));
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, self.key), message.as_bytes());
        URL_SAFE_NO_PAD.encode(&tag.as_ref()[..18])
    }
}

/// An edge names a webhook by its origin, and its position among those of that origin.
fn webhooks<'a>(records: impl Iterator<Item = &'a Json>) -> Json {
    let mut origins = Vec::new();
    let webhook = |record: &Json| {
        let url = Url::parse(text(&record["url"])).ok()?;
        let origin = url.origin().ascii_serialization();
        let withheld = format!("{origin}{WITHHELD_PATH}{}", origins.iter().filter(|it| **it == origin).count());
        origins.push(origin);
        let url = if is_local(&url) { url.into() } else { withheld };
        Some(with_field(&with_field(record, "url", json!(url)), "secret", AT_CORE.into()))
    };
    records.filter_map(webhook).collect()
}

/// Whether a URL has neither credentials nor a query.
fn is_public(url: &Url) -> bool {
    url.username().is_empty() && url.password().is_none() && url.query().is_none()
}

/// Whether a URL leads to a service that runs beside each node, and so at the edge too.
fn is_local(url: &Url) -> bool {
    is_public(url)
        && url.host().is_some_and(|host| match host {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(address) => is_localhost(address.into()),
            Host::Ipv6(address) => is_localhost(address.into()),
        })
}

fn with_field(record: &Json, name: &str, value: Json) -> Json {
    let mut fields = record.as_object().cloned().unwrap_or_default();
    fields.insert(name.to_owned(), value);
    fields.into()
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

/// The value of a path's key, which may be inherited.
fn inherited<'a>(own: &'a KeyValues, defaults: &'a KeyValues, key: &str) -> &'a Json {
    own.get(key).or_else(|| defaults.get(key)).unwrap_or(&Json::Null)
}
