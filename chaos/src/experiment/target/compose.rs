//! Controls the containers of a Compose project through `docker`. They are reached at their own IP addresses, so UDP
//! works too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;

use super::{Interruption, Node, START_TIMEOUT, Target, execute, retry};
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::{Guardian, Held, Undo};

const API_PORT: u16 = 9997;
/// Time to wait for the cluster to form, since the tool may be started right after `docker compose up`.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct ComposeProject {
    /// Container id and node, keyed by node name.
    nodes: Mutex<BTreeMap<String, (String, Arc<Node>)>>,
    access: AccessArgs,
    guardian: Guardian,
}

impl ComposeProject {
    pub(super) fn find(project: &str, access: &AccessArgs, guardian: &Guardian) -> Result<Self> {
        let this = Self { nodes: Mutex::default(), access: access.clone(), guardian: guardian.clone() };
        let filter = format!("label=com.docker.compose.project={project}");
        let ids = execute(&["docker", "ps", "--quiet", "--filter", &filter])?;
        let is_node = |container: &&Value| container["Path"].as_str().is_some_and(|program| program.ends_with("weft"));
        inspect(&ids.lines().collect::<Vec<_>>())?
            .iter()
            .filter(is_node)
            .try_for_each(|container| retry(FORMATION_TIMEOUT, || this.adopt(container)))?;
        if this.nodes.lock().is_empty() {
            return Err(format!(
                "no node is running in the Compose project {project:?}; `docker compose ls` lists the projects"
            ));
        }
        Ok(this)
    }

    fn adopt(&self, container: &Value) -> Result<()> {
        let mut networks = container["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
        let address =
            networks.find_map(|(_, network)| network["IPAddress"].as_str().filter(|address| !address.is_empty()));
        let address = address.ok_or_else(|| format!("container {} has no address of its own", container["Name"]))?;
        let node = Node::discover(&format!("{}://{address}:{API_PORT}", self.access.scheme()), &self.access, Some)?;
        let id = container["Id"].as_str().unwrap_or_default().to_owned();
        self.nodes.lock().insert(node.name.clone(), (id, Arc::new(node.labelled(&container["Config"]["Labels"]))));
        Ok(())
    }

    fn container(&self, node: &str) -> String {
        self.nodes.lock()[node].0.clone()
    }
}

impl Target for ComposeProject {
    fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.lock().values().map(|(_, node)| node.clone()).collect()
    }

    fn interrupt(&self, node: &str, how: Interruption) -> Result<Option<Held>> {
        let (container, (verb, undo)) = (self.container(node), verbs(how));
        let held = self.guardian.hold(Undo::Execute(["docker", undo, &container].map(Into::into).into()))?;
        if how != Interruption::Pause {
            // Retire the address first: a connection attempt could still be pending when another container gets it.
            self.nodes.lock()[node].1.api.retire();
        }
        execute(&["docker", verb, &container]).map(|_| Some(held))
    }

    fn restore(&self, node: &str, from: Interruption) -> Result<()> {
        let container = self.container(node);
        execute(&["docker", verbs(from).1, &container])?;
        // The container's address may have changed.
        inspect(&[&container])?.iter().try_for_each(|container| retry(START_TIMEOUT, || self.adopt(container)))
    }
}

const fn verbs(interruption: Interruption) -> (&'static str, &'static str) {
    match interruption {
        Interruption::Kill => ("kill", "start"),
        Interruption::Terminate => ("stop", "start"),
        Interruption::Pause => ("pause", "unpause"),
    }
}

fn inspect(ids: &[&str]) -> Result<Vec<Value>> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let text = execute(&[&["docker", "inspect"], ids].concat())?;
    serde_json::from_str(&text).map_err(|error| format!("docker inspect: {error}"))
}
