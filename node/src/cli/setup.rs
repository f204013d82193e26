//! `weft setup`: prints a new setup link. The node gives one to the holder of its `api.token`.

use hyper::Method;
use weft_base::exit::Exit;

use super::client::ApiClient;
use super::cluster::change;
use super::table::text;

pub(super) fn run(client: &ApiClient) -> Exit {
    change(client, Method::POST, "/v3/setup/link", None, |answer| {
        let base = client.url().map(String::from).unwrap_or_default();
        format!("{}/{}", base.trim_end_matches('/'), text(&answer["link"]))
    })
}
