//! `weft cluster retire`: drains a node, saves the footage that only it has, and removes it.
//!
//! Nothing is stored about a run. Each step finds what is left to do, so the command can be repeated after an interruption.

use std::time::Duration;

use axum::http::Method;
use serde_json::{Value, json};
use weft_base::exit::Exit;
use weft_base::text::sanitize;
use weft_recording::evacuation::EvacuationProgress;

use super::client::ApiClient;
use super::cluster::finish;
use super::drain::{is_empty, request_json, until_empty};
use super::node_plan::{self, PlanArgs};
use super::recordings::evacuate;
use super::say;
use super::table::text;

/// The node that is being retired.
struct Retirement<'a> {
    client: &'a ApiClient,
    id: String,
    name: String,
    has_disk: bool,
}

pub(super) fn run(client: &ApiClient, node: &str, deadline: Duration, args: PlanArgs) -> Exit {
    // Unlike other changes it never runs without a plan, which refuses what would fail halfway.
    let plan = match client.get::<Value>(&node_plan::route(node, "retire", &[])) {
        Ok(plan) => plan,
        Err(error) => return finish(Err(format!("cannot retire {node}: {error}"))),
    };
    args.confirm_and_run(client, &plan, || finish(Retirement::find(client, node).and_then(|it| it.run(deadline))))
}

impl<'a> Retirement<'a> {
    fn find(client: &'a ApiClient, node: &str) -> Result<Self, String> {
        let nodes: Vec<Value> = client.get("/cluster/nodes").map_err(|error| error.to_string())?;
        let member = nodes.iter().find(|it| it["id"] == node || it["name"] == node);
        let member = member.ok_or_else(|| format!("no node is called {node}"))?;
        let has_disk = !matches!(member["role"].as_str(), Some("witness" | "pool"));
        Ok(Self { client, id: text(&member["id"]), name: text(&member["name"]), has_disk })
    }

    fn run(&self, deadline: Duration) -> Result<String, String> {
        let name = &self.name;
        let advise = |error: String| {
            let error = error.trim_end_matches('.');
            format!("{error}\n{name} is not retired yet: run the command again, or `weft cluster undrain {name}`")
        };
        self.report(&format!("[1/3] Draining {name}"));
        self.drain(deadline).map_err(advise)?;
        self.report(&format!("[2/3] Saving the footage that only {name} has"));
        let progress = self.evacuate().map_err(advise)?;
        self.report(&format!("Saved {}.", progress.saved));
        self.report(&format!("[3/3] Removing {name}"));
        self.remove().map_err(advise)?;
        if self.client.json {
            return Ok(json!({"id": self.id, "name": name, "saved": progress.saved}).to_string());
        }
        Ok(format!("node {name} ({}) is retired: stop and disable its service", self.id))
    }

    fn drain(&self, deadline: Duration) -> Result<(), String> {
        let request = json!({"deadlineSeconds": deadline.as_secs_f64()});
        request_json(self.client, Method::POST, &self.drain_route(), Some(request))?;
        until_empty(self.client, &self.drain_route(), Some(deadline)).map(drop)
    }

    fn evacuate(&self) -> Result<EvacuationProgress, String> {
        if !self.has_disk {
            return Ok(EvacuationProgress::default());
        }
        let progress = evacuate::follow(&self.id, None, self.client).map_err(|error| error.to_string())?;
        match &progress.error {
            Some(error) => Err(sanitize(&format!("saved {} of {}; {error}", progress.saved, progress.total))),
            None => Ok(progress),
        }
    }

    fn remove(&self) -> Result<(), String> {
        // A restart ends a drain, and the node may have recorded again since.
        if !is_empty(&request_json(self.client, Method::GET, &self.drain_route(), None)?) {
            return Err(format!("the drain of node {} has ended meanwhile", self.name));
        }
        request_json(self.client, Method::DELETE, &format!("/cluster/nodes/{}", self.id), None).map(drop)
    }

    fn drain_route(&self) -> String {
        format!("/cluster/nodes/{}/drain", self.id)
    }

    fn report(&self, line: &str) {
        if !self.client.json {
            say(line);
        }
    }
}
