//! `weft cameras discover`.

use std::time::Duration;

use clap::Subcommand;
use hyper::Method;
use url::form_urlencoded::byte_serialize;
use weft_base::exit::Exit;
use weft_config::LoadSource;

use super::args::ApiArgs;
use super::client::ApiClient;
use super::finish;
use super::list::ItemList;
use super::table::{table, text};

#[derive(Debug, Subcommand)]
pub(super) enum CamerasCommand {
    /// Search a node's networks for ONVIF cameras
    Discover {
        /// The node that searches, such as an edge at another site
        #[arg(long)]
        node: Option<String>,
        #[command(flatten)]
        ask: ApiArgs,
    },
}

const NOTHING_FOUND: &str = "No camera has answered. A search does not cross routers or leave a container's network, and \
                             ONVIF must be switched on in the camera.";

pub(super) fn run(CamerasCommand::Discover { node, ask }: CamerasCommand, source: &LoadSource) -> Exit {
    let api = ApiClient::new(ask, source);
    let route =
        format!("/v3/cameras/discover?node={}", String::from_iter(byte_serialize(node.unwrap_or_default().as_bytes())));
    finish(api.send_within(Method::POST, &route, Duration::from_secs(30)).map(|found: ItemList| {
        found.print(api.json, |cameras| match cameras {
            [] => NOTHING_FOUND.to_owned(),
            _ => table(
                &["SOURCE", "NAME", "MODEL"],
                cameras.iter().map(|it| ["source", "name", "model"].map(|key| text(&it[key])).to_vec()),
            ),
        });
    }))
}
