//! The `webhooks` key: its type and its rules.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value as Json;
use url::Url;

use super::hooks::HookKind;
use super::rules::report;
use super::sources::fingerprint;
use crate::keys;
use crate::keys::edge_profile::{AT_CORE, WITHHELD_PATH};
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;
use crate::limits::WEBHOOKS_MAX;

/// The event of a recording that cannot be written.
pub const RECORD_STOP: &str = "recordStop";

/// The event of a recording that is written again.
pub const RECORD_RESUME: &str = "recordResume";

/// The event of something that a camera has detected.
pub const CAMERA_EVENT: &str = "cameraEvent";

/// The event of a recording's event with a label. Only endpoints that name it get it.
pub const LABELLED_EVENT: &str = "labelledEvent";

/// The event of a problem that enters the list of problems.
pub const PROBLEM_START: &str = "problemStart";

/// The event of a problem that leaves it.
pub const PROBLEM_END: &str = "problemEnd";

/// The event of an entry in the audit trail. Only endpoints that name it get it.
pub const AUDIT: &str = "audit";

/// The event with a path's totals on one node. Only endpoints that name it get it.
pub const USAGE: &str = "usage";

/// An endpoint that receives events.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookConfig {
    /// `url`.
    pub url: Url,
    /// `secret`, as the key of the HMAC.
    pub secret: Vec<u8>,
    /// `fingerprint`: the SHA-256 of the server's certificate; `None` accepts any trusted certificate.
    pub fingerprint: Option<[u8; 32]>,
    events: Vec<&'static str>,
}

impl WebhookConfig {
    /// The valid entries. The rules report the others.
    pub(crate) fn all(keys: &KeySet) -> Vec<Self> {
        keys.records("webhooks").iter().filter_map(|record| Self::parse(record).ok()).take(WEBHOOKS_MAX).collect()
    }

    /// Whether the endpoint gets events of this type.
    pub fn wants(&self, event: &str) -> bool {
        self.events.is_empty() && ![AUDIT, LABELLED_EVENT, USAGE].contains(&event) || self.events.contains(&event)
    }

    /// Whether this node is an edge, which needs a core node to sign the events.
    pub fn is_signed_at_core(&self) -> bool {
        self.secret == AT_CORE.as_bytes()
    }

    /// Whether this node is an edge that knows only the endpoint's origin, so that a core node must post the events.
    pub fn is_posted_at_core(&self) -> bool {
        self.is_signed_at_core() && self.url.path().starts_with(WITHHELD_PATH)
    }

    /// Scheme, host and port. The rest of a webhook's URL is often a secret.
    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    fn parse(record: &Json) -> Result<Self, String> {
        let text = |field: &str| record[field].as_str().filter(|text| !text.is_empty());
        let url =
            text("url").and_then(|url| Url::parse(url).ok()).filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("`url` expects a URL like `https://host/events`")?;
        let secret = text("secret").ok_or("add a `secret`, which signs the events")?;
        let secret = match secret.strip_prefix("whsec_") {
            Some(encoded) => STANDARD.decode(encoded).map_err(|_| "`secret` expects base64 after `whsec_`")?,
            None => secret.into(),
        };
        let hash = |text| fingerprint(text).ok_or("`fingerprint` expects the 64 hexadecimal digits of a SHA-256");
        let fingerprint = text("fingerprint").map(hash).transpose()?;
        Ok(Self { url, secret, fingerprint, events: events(&record["events"])? })
    }
}

impl fmt::Debug for WebhookConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebhookConfig").field("origin", &self.origin()).finish_non_exhaustive()
    }
}

/// Reports entries that cannot work.
pub(crate) fn check(layers: &mut Layers) {
    let records = KeySet::of(&keys::GLOBAL, &[&layers.global]).records("webhooks");
    let mut urls = Vec::new();
    for (number, record) in (1..).zip(records.iter()).take(WEBHOOKS_MAX + 1) {
        let mistake = match WebhookConfig::parse(record) {
            _ if number > WEBHOOKS_MAX => format!("there can be at most {WEBHOOKS_MAX}"),
            Ok(webhook) if urls.contains(&webhook.url) => "an earlier entry has the same `url`; merge them".to_owned(),
            Ok(webhook) => {
                urls.push(webhook.url);
                continue;
            }
            Err(mistake) => mistake,
        };
        report(layers, None, Violation::error(&["webhooks"], format!("entry {number} of `webhooks`: {mistake}")));
    }
}

fn events(list: &Json) -> Result<Vec<&'static str>, String> {
    let names = HookKind::ALL.into_iter().flat_map(|kind| [Some(kind.start()), kind.end()]).flatten();
    let others = [RECORD_STOP, RECORD_RESUME, CAMERA_EVENT, LABELLED_EVENT, PROBLEM_START, PROBLEM_END, AUDIT, USAGE];
    let known: Vec<&str> = names.map(|name| name.event).chain(others).collect();
    let events = match list {
        Json::Null => Some(Vec::new()),
        Json::Array(events) => events.iter().map(|event| known.iter().copied().find(|name| event == name)).collect(),
        _ => None,
    };
    events.ok_or_else(|| format!("`events` expects a list of {}", known.join(", ")))
}
