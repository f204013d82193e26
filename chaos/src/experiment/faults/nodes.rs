//! Node faults: kill, restart, pause, drain and membership change.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Evidence, Injection};
use crate::experiment::Result;
use crate::experiment::guardian::{Held, Undo};
use crate::experiment::target::{Interruption, Node, retry};
use crate::sys::process::Signal;

/// A running node responds to `/health` well within this time.
const HEALTH_TIMEOUT: Duration = Duration::from_millis(200);

impl Injection<'_> {
    /// Stops the process and starts a new one after the fault's duration.
    pub(super) fn restart(&self, node: &Node, how: Interruption, meanwhile: impl FnOnce() -> Result<()>) -> Evidence {
        let started = |node: &Node| node.api.get::<Value>("/v3/info").map(|info| info["started"].clone());
        let before = started(node)?;
        self.interrupted(node, how, || {
            self.note_kill(node);
            meanwhile()
        })?;
        self.eventually(|| match started(&*self.run.node(&node.name)?)? == before {
            true => Err("the old process is still running".into()),
            false => Ok("a new process runs".into()),
        })
    }

    pub(super) fn pause(&self, node: &Node) -> Evidence {
        self.interrupted(node, Interruption::Pause, || {
            // A signal takes a moment to reach all threads.
            retry(HEALTH_TIMEOUT, || {
                match node.api.request("GET", "/health", &Value::Null, HEALTH_TIMEOUT.min(self.planned.duration)) {
                    Ok(_) => Err("the node kept responding".into()),
                    Err(_) => Ok("the node stopped responding".into()),
                }
            })
        })
    }

    pub(super) fn drain(&self, node: &Node) -> Evidence {
        let [drain, undrain] = ["drain", "undrain"].map(|verb| format!("/cluster/nodes/{}/{verb}", node.name));
        let held = self.run.guardian.hold(Undo::Post { api: node.api.base.clone(), route: undrain.clone() })?;
        node.api.send("POST", &drain, &json!({"deadlineSeconds": self.planned.duration.as_secs_f64() / 2.0}))?;
        self.hold();
        let progress = node.api.get::<Value>(&drain);
        self.eventually(|| self.run.node(&node.name)?.api.send("POST", &undrain, &Value::Null))?;
        held.release();
        match progress? {
            progress if progress["agreed"] == true => Ok(format!("publishers remaining: {}", progress["publishers"])),
            _ => Err("the cluster did not agree on the drain".into()),
        }
    }

    /// Removes the node from the cluster. After the fault's duration it rejoins with a token, as a new member.
    pub(super) fn replace_member(&self, node: &Node) -> Evidence {
        let (local, name) = (self.local()?, &node.name);
        let other = || self.run.running_nodes().into_iter().next().ok_or("no other node is running");
        other()?.api.send("DELETE", &format!("/cluster/nodes/{name}"), &Value::Null)?;
        local.end(name, Signal::Terminate);
        self.note_kill(node);
        self.hold();

        let mut config: Value =
            serde_json::from_str(&local.read(name, "weft.yml")?).map_err(|error| error.to_string())?;
        let is_edge = config["mode"] == "edge";
        config["cluster"]["join"] = self.eventually(|| local.join_token(&*other()?, is_edge))?;
        config["cluster"].as_object_mut().and_then(|cluster| cluster.remove("bootstrap"));
        local.write(name, "weft.yml", &format!("{config:#}"))?;
        std::fs::remove_dir_all(local.file(name, "data")).map_err(|error| error.to_string())?;
        self.run.target.restore(name, Interruption::Kill)?;
        self.eventually(|| node.api.text("/ready"))?;
        Ok("the member was removed and a new one joined".into())
    }

    /// Interrupts the process for the fault's duration. It is restored even if `meanwhile` fails.
    fn interrupted<T>(&self, node: &Node, how: Interruption, meanwhile: impl FnOnce() -> Result<T>) -> Result<T> {
        let held = self.run.target.interrupt(&node.name, how)?;
        let (end_ns, outcome) = (self.end_ns(), meanwhile());
        self.hold_until(end_ns);
        self.run.target.restore(&node.name, how)?;
        held.into_iter().for_each(Held::release);
        outcome
    }

    fn note_kill(&self, node: &Node) {
        self.run.seen.lock().nodes.entry(node.name.clone()).or_default().kills += 1;
    }

    /// Retries `attempt` until the steady-state timeout expires.
    pub(super) fn eventually<T>(&self, attempt: impl FnMut() -> Result<T>) -> Result<T> {
        retry(self.run.experiment.steady_state.within.0, attempt)
    }
}
