//! `weft sessions`: the clients of all protocols and nodes in one list.

use std::net::{IpAddr, SocketAddr};

use clap::Args;
use serde_json::Value;
use weft_base::text::redact_query;
use weft_config::network::IpRange;

use super::client::{ApiClient, ApiClientError};
use super::filter::ListFilter;
use super::list::ItemList;
use super::table::{age, bytes, table, text};

#[derive(Debug, Args)]
pub(super) struct SessionFilter {
    #[command(flatten)]
    common: ListFilter,
    /// Only this protocol, with or without TLS
    #[arg(long)]
    protocol: Option<String>,
    /// Only sessions in this state
    #[arg(long, value_parser = ["publish", "read", "idle"])]
    state: Option<String>,
    /// Only this user's sessions
    #[arg(long, value_name = "NAME")]
    of_user: Option<String>,
    /// Only clients at this address, or in a network like 10.0.0.0/8
    #[arg(long, value_parser = |text: &str| IpRange::parse(text).ok_or("expected an address or a network"))]
    address: Option<IpRange>,
}

pub(super) fn run(filter: &SessionFilter, api: &ApiClient) -> Result<(), ApiClientError> {
    // Every list with a kick route holds sessions, whichever protocols the node serves.
    let routes: Value = api.get("/openapi.json").map_err(|error| match error {
        ApiClientError::Wrong(_) => {
            ApiClientError::Refused("this node is too old: specify an upgraded one with --api".into())
        }
        other => other,
    })?;
    let routes = routes["paths"].as_object().into_iter().flat_map(|routes| routes.keys());
    let mut kinds: Vec<&str> =
        routes.filter_map(|route| route.strip_prefix("/v3/")?.strip_suffix("/kick/{id}")).collect();
    if let Some(wanted) = filter.protocol.as_ref().map(|wanted| wanted.to_lowercase()) {
        let known = kinds.iter().copied().map(protocol).collect::<Vec<_>>().join(", ");
        kinds.retain(|kind| matches!(protocol(kind).strip_prefix(&wanted), Some("" | "s")));
        if kinds.is_empty() {
            return Err(ApiClientError::Wrong(format!("the node does not serve `{wanted}`, only {known}")));
        }
    }
    let mut all = ItemList::default();
    for kind in kinds {
        let mut list = ItemList::fetch(api, kind)?;
        for session in list.items.iter_mut().filter_map(Value::as_object_mut) {
            session.insert("protocol".into(), protocol(kind).into());
            // Read-only protocols report no state.
            session.entry("state").or_insert_with(|| "read".into());
            // The command authenticates automatically, and its output ends up in terminals and tickets.
            if let Some(Value::String(query)) = session.get_mut("query") {
                *query = redact_query(query);
            }
        }
        all.append(list);
    }
    all.items.retain(|session| filter.matches(session));
    all.items.sort_by_cached_key(|session| ["path", "state", "created"].map(|field| text(&session[field])));
    let heads = ["ID", "PATH", "STATE", "PROTO", "NODE", "CLIENT", "AGE", "BYTES"];
    all.print(api.json, |sessions| table(&heads, sessions.iter().map(row)));
    Ok(())
}

impl SessionFilter {
    fn matches(&self, session: &Value) -> bool {
        let is = |field: &str, wanted: &Option<String>| wanted.as_ref().is_none_or(|wanted| session[field] == **wanted);
        self.common.matches(session, "path")
            && is("state", &self.state)
            && is("user", &self.of_user)
            && self.address.is_none_or(|network| address(session).is_some_and(|address| network.contains(address)))
    }
}

fn protocol(kind: &str) -> &str {
    kind.trim_end_matches("sessions").trim_end_matches("conns")
}

fn address(session: &Value) -> Option<IpAddr> {
    Some(session["remoteAddr"].as_str()?.parse::<SocketAddr>().ok()?.ip())
}

fn row(session: &Value) -> Vec<String> {
    let [id, path, state, protocol, node] =
        ["id", "path", "state", "protocol", "node"].map(|field| text(&session[field]));
    let user = session["user"].as_str().filter(|user| !user.is_empty()).map(|user| format!("{user}@"));
    let client = user.unwrap_or_default() + &address(session).map(|address| address.to_string()).unwrap_or_default();
    let moved = bytes(&session[if state == "publish" { "inboundBytes" } else { "outboundBytes" }]);
    // Enough of the id to find the session in the log.
    vec![format!("{id:.8}"), path, state, protocol, node, client, age(&session["created"]), moved]
}
