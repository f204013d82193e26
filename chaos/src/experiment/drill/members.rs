//! Carries out the steps on nodes, as the manual describes them.

use super::footage::frames_below;
use super::machines::Listener;
use super::model::Model;
use super::site::{DrillSite, SHARE, items, require, text};
use super::step::{CORES, DrillStep, EDGE, FOUNDERS, PATHS, POOL, STORAGES};
use crate::experiment::Result;
use crate::experiment::target::retry;
use crate::sys::process::Signal;

impl DrillSite<'_> {
    pub(super) fn start_lone_node(&mut self) -> Result<()> {
        let port = self.cameras.address.port();
        self.machines.transcript.push(format!("weft-chaos drill --cameras {port} &"));
        let model = self.model.clone();
        STORAGES.iter().try_for_each(|storage| self.machines.create_folder(&format!("{SHARE}/{storage}")))?;
        // The outer storage removes its folders once they are empty, and this one is also the folder of its paths `shop/…`.
        self.machines.write(&format!("{SHARE}/{}/README", STORAGES[2]), "Recordings of the shop")?;
        self.machines.create_folder(CORES[0])?;
        self.write_file(&model, CORES[0])?;
        self.start(&model, CORES[0], None)
    }

    /// `next` is the model after the step.
    pub(super) fn change_nodes(&mut self, step: &DrillStep, next: &Model) -> Result<()> {
        if let DrillStep::Bootstrap { used } = step {
            return self.bootstrap(next, *used);
        }
        if next.is_cluster && !self.model.is_cluster {
            self.machines.stop(CORES[0], Signal::Terminate);
            self.write_file(next, CORES[0])?;
            self.start(next, CORES[0], None)?;
        }
        match step {
            DrillStep::Grow { node, used } => {
                if *used {
                    self.run_alone(next, node)?;
                }
                self.join(next, node)
            }
            DrillStep::AddEdge => self.join(next, EDGE),
            DrillStep::ScalePool { kill, .. } => self.scale_pool(next, *kill),
            DrillStep::Drain { node } => {
                self.drain(node)?;
                self.cli(&self.contact(), &format!("cluster undrain {node}")).map(drop)
            }
            DrillStep::Upgrade { node } => {
                if self.model.cores.len() > 1 {
                    self.drain(node)?;
                }
                self.machines.stop(node, Signal::Terminate);
                self.start(next, node, None)
            }
            DrillStep::RemoveNode { node } => self.remove(node),
            DrillStep::ReplaceNode { node } => self.replace(next, node),
            DrillStep::KillLeader => self.kill_leader(next),
            _ => self.restore(next),
        }
    }

    /// Starts a node, and waits until it is ready.
    pub(super) fn start(&mut self, model: &Model, node: &str, token: Option<&str>) -> Result<()> {
        self.machines.start(self.program(model, node), node, token)?;
        self.wait_until_ready(node)
    }

    fn wait_until_ready(&self, node: &str) -> Result<()> {
        let api = self.machines.client(node, Listener::Api, None)?;
        retry(self.options.patience, || api.text("/ready").map(drop))
            .map_err(|error| format!("node {node} is not ready: {error}"))
    }

    /// Leaves a machine with the data folder of a lone node.
    fn run_alone(&mut self, next: &Model, node: &str) -> Result<()> {
        self.founders.remove(node);
        self.machines.create_folder(node)?;
        self.write_file(&Model::default(), node)?;
        self.start(next, node, None)?;
        self.machines.stop(node, Signal::Terminate);
        Ok(())
    }

    fn bootstrap(&mut self, next: &Model, used: bool) -> Result<()> {
        if used {
            self.run_alone(next, FOUNDERS[1])?;
        }
        self.machines.write("secret", &format!("{:032x}", rand::random::<u128>()))?;
        self.founders.extend(FOUNDERS);
        for node in FOUNDERS.into_iter().cycle().skip(self.turns).take(FOUNDERS.len()) {
            self.machines.stop(node, Signal::Terminate);
            self.machines.create_folder(node)?;
            self.write_file(next, node)?;
            self.machines.start(self.program(next, node), node, None)?;
        }
        FOUNDERS.iter().try_for_each(|node| self.wait_until_ready(node))
    }

    fn join(&mut self, next: &Model, node: &str) -> Result<()> {
        let command = match &next.scope {
            Some(scope) if node == EDGE => format!("cluster token --edge --paths {scope}"),
            _ if POOL.contains(&node) => "cluster token --pool".to_owned(),
            _ => "cluster token".to_owned(),
        };
        let output = self.cli(&self.contact_besides(node), &command)?;
        if let Some(line) = self.machines.transcript.lines.last_mut() {
            line.insert_str(0, "token=$");
        }
        self.founders.remove(node);
        self.machines.create_folder(node)?;
        self.write_file(next, node)?;
        self.start(next, node, output.split_whitespace().max_by_key(|word| word.len()))
    }

    /// A node that goes needs no command.
    fn scale_pool(&mut self, next: &Model, kill: bool) -> Result<()> {
        for node in &POOL[next.pool..] {
            self.machines.stop(node, if kill { Signal::Kill } else { Signal::Terminate });
        }
        if self.model.pool == 0 {
            // Each node has had a token of its own, and a cluster keeps only a few.
            let tokens = self.machines.get(&self.contact(), "/cluster/tokens")?;
            for token in items(&tokens).filter(|token| token["pool"] == true) {
                self.cli(&self.contact(), &format!("cluster revoke {}", text(&token["id"])))?;
            }
        }
        POOL[..next.pool].iter().skip(self.model.pool).try_for_each(|node| self.join(next, node))
    }

    fn drain(&mut self, node: &str) -> Result<()> {
        self.cli(&self.contact(), &format!("cluster drain {node} --wait --deadline 10s")).map(drop)
    }

    fn remove(&mut self, node: &str) -> Result<()> {
        let contact = self.contact_besides(node);
        self.drain(node)?;
        for path in PATHS {
            if node == EDGE
                && !self.model.edge_has(path)
                && self.machines.folder.join(EDGE).join("recordings").join(path).exists()
            {
                // The files may expire meanwhile. The next command fails if any is left.
                let _ = self.cli(&contact, &format!("recordings evacuate {node} {path}"));
            }
        }
        self.cli(&contact, &format!("recordings evacuate {node}"))?;
        self.cli(&contact, &format!("cluster remove {node} --yes"))?;
        self.machines.stop(node, Signal::Terminate);
        self.machines.remove_folder(node)
    }

    fn replace(&mut self, next: &Model, node: &str) -> Result<()> {
        let contact = self.contact_besides(node);
        let members = self.machines.get(&contact, "/cluster/nodes")?;
        let id = &items(&members).find(|member| member["name"] == node).ok_or("the node is not listed")?["id"];
        self.machines.stop(node, Signal::Kill);
        self.write_off(node);
        self.machines.remove_folder(node)?;
        self.wait_until_down(node)?;
        self.join(next, node)?;
        if items(&self.machines.get(node, "/cluster/nodes")?).any(|member| member["id"] == *id) {
            self.cli(&contact, &format!("cluster remove {} --yes", text(id)))?;
        }
        Ok(())
    }

    fn kill_leader(&mut self, next: &Model) -> Result<()> {
        let find = || {
            self.machines.get(&self.contact(), "/cluster/status")?["leader"]
                .as_str()
                .map(str::to_owned)
                .ok_or_else(|| "there is no leader".to_owned())
        };
        let leader = retry(self.options.patience, find)?;
        self.machines.stop(&leader, Signal::Kill);
        if self.model.cores.len() > 2 {
            self.wait_until_down(&leader)?;
        }
        self.start(next, &leader, None)
    }

    /// That takes a leader and a commit.
    fn wait_until_down(&self, node: &str) -> Result<()> {
        retry(self.options.patience, || {
            let members = self.machines.get(&self.contact(), "/cluster/nodes")?;
            let is_down = items(&members).any(|member| member["name"] == node && member["state"] == "down");
            require(is_down, || format!("the other nodes do not take over from {node}"))
        })
    }

    fn restore(&mut self, next: &Model) -> Result<()> {
        let first = self.contact();
        let file = format!("../backup-{}", self.turns);
        self.cli(&first, &format!("cluster backup {file}"))?;
        for node in next.nodes() {
            self.machines.stop(node, Signal::Kill);
            self.machines.remove_folder(&format!("{node}/data"))?;
        }
        self.machines.run(&self.options.weft, &first, &format!("cluster restore {file}"))?;
        self.start(next, &first, None)?;
        next.nodes().filter(|node| *node != first).try_for_each(|node| self.join(next, node))
    }

    /// Accounts for the footage that is on no other disk than this node's.
    fn write_off(&mut self, node: &str) {
        for path in PATHS {
            let on = |folder: &str| frames_below(&self.machines.folder.join(folder), path);
            let others = self.model.nodes().filter(|other| *other != node).chain([SHARE]);
            let lost = others.fold(on(node), |lost, other| &lost - &on(other));
            self.ledger.write_off(&lost);
        }
    }
}
