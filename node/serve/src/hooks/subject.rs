//! The details of a hook's event, as variables for commands and as JSON for webhooks.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use weft_base::text::redact_query;
use weft_cluster::path::EndReason;
use weft_config::Config;
use weft_config::hooks::{HookConfig, HookKind};
use weft_proto::id::PathName;

use super::command_line::escape_query;
use crate::usage::SessionMeter;

/// The connection, reader or publisher that causes an event. Unknown fields are empty.
#[derive(Clone, Default)]
pub struct HookClient {
    /// The client's type in the API.
    pub kind: String,
    /// The client's id in the API.
    pub id: String,
    /// The client's address.
    pub peer: Option<SocketAddr>,
    /// The authenticated user.
    pub user: String,
    /// The URL's query, which may contain credentials.
    pub query: String,
    /// The meter of its session. A source has none.
    pub(crate) meter: Option<Arc<SessionMeter>>,
}

/// A recorded file.
pub(super) struct HookSegment {
    pub(super) file: String,
    /// Set once the file is complete.
    pub(super) duration: Option<Duration>,
}

/// One occurrence of a state.
pub(super) struct HookSubject {
    pub(super) kind: HookKind,
    /// None for a connection.
    pub(super) path: Option<PathName>,
    /// The capture groups of the path's regular expression.
    pub(super) groups: Vec<String>,
    pub(super) client: HookClient,
    pub(super) segment: Option<HookSegment>,
}

impl HookSubject {
    pub(super) const fn new(kind: HookKind, path: Option<PathName>, client: HookClient) -> Self {
        Self { kind, path, groups: Vec::new(), client, segment: None }
    }

    /// Fills in the capture groups of the path's regular expression.
    pub(super) fn match_groups(&mut self, config: &Config) {
        if let Some(path) = &self.path
            && let Some((name, _)) = config.path(path)
        {
            self.groups = config.paths.groups(name, path);
        }
    }

    /// The commands configured for this subject.
    pub(super) fn hook<'a>(&self, config: &'a Config) -> Option<&'a HookConfig> {
        match &self.path {
            Some(path) => config.path(path)?.1.hooks.get(self.kind),
            None => Some(&config.connect_hook),
        }
    }

    /// MediaMTX's variables. A client cannot inject shell metacharacters into them.
    pub(super) fn variables(&self, config: &Config) -> BTreeMap<String, String> {
        let port = config.protocol_keys.optional_address("rtspAddress").map(|address| address.port.to_string());
        let mut variables = BTreeMap::from([("RTSP_PORT".to_owned(), port.unwrap_or_default())]);
        if let Some(path) = &self.path {
            variables.insert("MTX_PATH".to_owned(), path.to_string());
            // MediaMTX's older name.
            variables.insert("RTSP_PATH".to_owned(), path.to_string());
            variables.insert("MTX_USER".to_owned(), escape_query(&self.client.user));
            variables.insert("MTX_QUERY".to_owned(), escape_query(&self.client.query));
        }
        variables.extend((1..).zip(&self.groups).map(|(number, text)| (format!("G{number}"), text.clone())));
        if let Some((prefix, _)) = self.client_names() {
            variables.insert(format!("{prefix}_TYPE"), self.client.kind.clone());
            variables.insert(format!("{prefix}_ID"), self.client.id.clone());
        }
        if let Some(HookSegment { file, duration }) = &self.segment {
            variables.insert("MTX_SEGMENT_PATH".to_owned(), file.clone());
            variables.extend(duration.map(|it| ("MTX_SEGMENT_DURATION".to_owned(), it.as_secs_f64().to_string())));
        }
        variables
    }

    /// The `data` of a webhook's event.
    pub(super) fn to_json(&self) -> Value {
        let HookClient { kind, id, peer, user, query, .. } = &self.client;
        let mut data = match &self.path {
            Some(path) => json!({"path": path.as_str(), "groups": self.groups, "query": redact_query(query)}),
            None => json!({}),
        };
        if let Some((_, field)) = self.client_names().filter(|_| !kind.is_empty()) {
            data[field] = json!({"type": kind, "id": id, "remoteAddr": peer, "user": user});
        }
        if let Some(HookSegment { file, duration }) = &self.segment {
            data["segment"] = json!({"path": file, "duration": duration.map(|duration| duration.as_secs_f64())});
        }
        data
    }

    /// The `data` of the event that ends the state, which sums its session up. `cause` is set if the fabric has ended it.
    pub(super) fn to_closing_json(&self, cause: Option<EndReason>) -> Value {
        let mut data = self.to_json();
        let Some(meter) = &self.client.meter else { return data };
        let (received, sent) = meter.bytes();
        let bytes = match self.kind {
            HookKind::Read => sent,
            HookKind::Connect => received + sent,
            _ => received,
        };
        // A session that the fabric ends learns of that only later, and one that pauses or says goodbye is not ended at all.
        let reason = cause.map(|cause| cause.as_str().to_owned()).or_else(|| meter.end());
        data["reason"] = reason.unwrap_or_else(|| "stopped by the client".to_owned()).into();
        data["bytes"] = bytes.into();
        data["seconds"] = (meter.age().as_millis() as f64 / 1000.0).into();
        data["protocol"] = meter.protocol.into();
        data
    }

    /// The variable prefix and the JSON field name for the client.
    const fn client_names(&self) -> Option<(&'static str, &'static str)> {
        match self.kind {
            HookKind::Connect => Some(("MTX_CONN", "connection")),
            HookKind::Available | HookKind::Online => Some(("MTX_SOURCE", "source")),
            HookKind::Read => Some(("MTX_READER", "reader")),
            HookKind::Init | HookKind::Demand | HookKind::RecordSegment => None,
        }
    }
}
