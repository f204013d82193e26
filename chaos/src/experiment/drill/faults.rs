//! Begins and ends the faults.

use serde_json::{Value, json};

use super::machines::{DISK_PAUSE, Listener};
use super::site::{DrillSite, SHARE};
use super::step::{DrillFault, EDGE};
use crate::experiment::Result;
use crate::sys::blocked_folder::{block_folder, unblock_folder};
use crate::sys::process::Signal;

const UNMOUNTED: &str = "unmounted";
const RECORDINGS: &str = "recordings";

impl DrillSite<'_> {
    /// Returns the codes of which the list of problems must then have one. A fault that breaks nothing yet has none.
    pub(super) fn begin_fault(&mut self, fault: &DrillFault) -> Result<&'static [&'static str]> {
        Ok(match fault {
            DrillFault::NodeDown { node } => {
                self.machines.stop(node, Signal::Kill);
                &["nodeDown", "noQuorum"]
            }
            DrillFault::EdgeCutOff => {
                self.inject(EDGE, json!({"partition": true, "direction": "both"}))?;
                &["edgeDown"]
            }
            DrillFault::SlowDisks => {
                self.running_cores()
                    .iter()
                    .try_for_each(|node| self.inject(node, json!({"plane": "disk", "delayMs": 250})))?;
                &[]
            }
            DrillFault::FullDisk { node } => {
                self.inject(node, json!({"plane": "disk", "diskFull": true}))?;
                &[]
            }
            DrillFault::PausingDisk { node } => {
                self.machines.pause_disk(node)?;
                // The step is taken in the second half of the pause.
                std::thread::sleep(DISK_PAUSE / 2);
                &[]
            }
            DrillFault::NoSpaceToRecord => {
                self.set_min_free("1000T")?;
                &["notRecorded"]
            }
            DrillFault::AbsentStorage => {
                self.machines.rename(SHARE, UNMOUNTED)?;
                &["storageDown"]
            }
            DrillFault::CameraOutage { path } => {
                self.machines.transcript.push(format!("# Unplug the camera of {path}."));
                *self.cameras.broken.lock() = self.model.live(path);
                &["notRecorded"]
            }
            DrillFault::StallingNode { node } => {
                self.machines.begin_stalls(node);
                &["nodeStalling"]
            }
            DrillFault::UnwritableRecordings { node } => {
                let command =
                    format!("(cd {node} && mkdir -p recordings && mv recordings{{,.aside}} && touch recordings)");
                self.machines.change_files(command, |root| block_folder(&root.join(node).join(RECORDINGS)))?;
                &["cannotRecord"]
            }
            DrillFault::ClosedRelayPort { node } => {
                for other in self.model.clone().nodes().filter(|other| other != node) {
                    self.block_relays(node, other)?;
                    self.block_relays(other, node)?;
                }
                &["relayBlocked"]
            }
        })
    }

    pub(super) fn end_fault(&mut self, fault: &DrillFault) -> Result<()> {
        match fault {
            DrillFault::NodeDown { node } => self.start(&self.model.clone(), node, None),
            DrillFault::EdgeCutOff => self.lift(EDGE),
            DrillFault::SlowDisks => self.running_cores().iter().try_for_each(|node| self.lift(node)),
            DrillFault::FullDisk { node } | DrillFault::PausingDisk { node } => self.lift(node),
            DrillFault::NoSpaceToRecord => self.set_min_free("auto"),
            DrillFault::AbsentStorage => self.machines.rename(UNMOUNTED, SHARE),
            DrillFault::CameraOutage { .. } => {
                self.machines.transcript.push("# Plug it in.".into());
                *self.cameras.broken.lock() = None;
                Ok(())
            }
            DrillFault::StallingNode { node } => {
                self.machines.end_stalls(node);
                Ok(())
            }
            DrillFault::UnwritableRecordings { node } => {
                let command = format!("(cd {node} && rm recordings && mv recordings{{.aside,}})");
                self.machines.change_files(command, |root| unblock_folder(&root.join(node).join(RECORDINGS)))
            }
            DrillFault::ClosedRelayPort { .. } => self.model.clone().nodes().try_for_each(|node| self.lift(node)),
        }
    }

    /// The machines share one real disk, so it is made full by raising the limit.
    fn set_min_free(&mut self, size: &str) -> Result<()> {
        self.send(&self.contact(), "PATCH /v3/config/pathdefaults/patch", &json!({"recordMinFree": size}))
    }

    fn block_relays(&mut self, node: &str, peer: &str) -> Result<()> {
        let peer = self.machines.address(peer, Listener::Relay);
        self.inject(node, json!({"peer": peer, "partition": true, "direction": "both"}))
    }

    /// The fault affects all peers, unless it names one.
    fn inject(&mut self, node: &str, mut fault: Value) -> Result<()> {
        if fault["peer"].is_null() {
            fault["peer"] = "*".into();
        }
        fault["durationSeconds"] = 300.into();
        self.send(node, "POST /cluster/faults", &fault)
    }

    fn lift(&mut self, node: &str) -> Result<()> {
        // An edge that is cut off cannot check a login, and a pool node has no data folder.
        match std::fs::read_to_string(self.machines.folder.join(node).join("data/api.token")) {
            Ok(token) => self.machines.send(node, token.trim(), "DELETE /cluster/faults", &Value::Null).map(drop),
            Err(_) => self.send(node, "DELETE /cluster/faults", &Value::Null),
        }
    }
}
