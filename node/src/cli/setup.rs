//! `weft setup`: prints a new setup link. The node gives one to the holder of its `api.token`.

use hyper::Method;
use serde_json::json;
use weft_base::exit::Exit;

use super::client::ApiClient;
use super::cluster::change;
use super::table::text;

/// With `reset`, the link sets that user's password.
pub(super) fn run(client: &ApiClient, reset: Option<String>) -> Exit {
    let route = if reset.is_some() { "/v3/setup/reset" } else { "/v3/setup/link" };
    change(client, Method::POST, route, reset.map(|user| json!({"user": user})), |answer| {
        // A browser reaches a Unix socket only through a proxy, whose address is not known here.
        let base =
            if client.socket().is_some() { String::new() } else { client.url().map(String::from).unwrap_or_default() };
        format!("{}/{}", base.trim_end_matches('/'), text(&answer["link"]))
    })
}
