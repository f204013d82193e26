//! Shows the plan of `weft cluster remove`, `retire`, `drain` and `scope`.

use clap::Args;
use serde_json::Value;
use url::form_urlencoded;
use weft_base::exit::Exit;

use super::client::ApiClient;
use super::cluster::finish;
use super::complain;
use super::prompt::{confirm, is_terminal};
use super::table::text;

/// A person is asked before these effects, and a script must say `--yes`.
const FOOTAGE_LOSSES: [&str; 2] = ["footageUnreachable", "footageUnknown"];

/// Only a person is asked before these, because they can be undone.
const OUTAGES: [&str; 2] = ["quorumLost", "sourceUnplaced"];

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PlanArgs {
    /// Only show what would happen to the quorum, to cameras and to footage
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask; a script needs it if footage may be lost
    #[arg(long, short)]
    pub(super) yes: bool,
}

/// The route of a plan. `paths` are the patterns of a scope.
pub(super) fn route(node: &str, change: &str, paths: &[String]) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("change", change).extend_pairs(paths.iter().map(|pattern| ("paths", pattern)));
    format!("/cluster/nodes/{node}/plan?{}", query.finish())
}

impl PlanArgs {
    /// Shows a plan, and then makes the change if it is wanted.
    pub(super) fn run(self, client: &ApiClient, route: &str, change: impl FnOnce() -> Exit) -> Exit {
        match client.get(route) {
            Ok(response) => self.confirm_and_run(client, &response, change),
            Err(_) if self.yes && !self.dry_run => change(),
            // Without the plan, nobody knows whether the change loses footage.
            Err(error) => finish(Err(error.to_string())),
        }
    }

    /// Like [`Self::run`], with a plan that has been fetched.
    pub(super) fn confirm_and_run(self, client: &ApiClient, response: &Value, change: impl FnOnce() -> Exit) -> Exit {
        if self.dry_run {
            let shown = if client.json {
                response.to_string()
            } else {
                format!("{}\nnothing was changed", sentences(response))
            };
            return finish(Ok(shown));
        }
        let has = |kinds: &[&str]| effects(response).any(|effect| kinds.iter().any(|kind| effect["kind"] == *kind));
        let asks = !self.yes && (has(&FOOTAGE_LOSSES) || has(&OUTAGES) && is_terminal());
        if asks && !confirm(&format!("{}.", sentences(response))) {
            return finish(Err("nothing was changed".to_owned()));
        }
        if !asks {
            complain(&sentences(response));
        }
        change()
    }
}

fn effects(response: &Value) -> impl Iterator<Item = &Value> {
    response["plan"].as_array().into_iter().flatten()
}

fn sentences(response: &Value) -> String {
    effects(response).map(|effect| text(&effect["text"])).collect::<Vec<_>>().join("\n")
}
