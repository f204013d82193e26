//! Host-level faults for local nodes: clock steps, certificate expiry, disk faults, stalls and CPU stress.

use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use weft_cluster::identity::{Authority, Leaf};
use weft_proto::time::WallClock;

use super::{Evidence, Injection, in_parallel};
use crate::experiment::Result;
use crate::experiment::target::{Interruption, LocalCluster, Node};
use crate::probe::clock::{now_ns, thread_cpu};
use crate::sys::blocked_folder::{block_folder, unblock_folder};
use crate::sys::stalls::Stalls;

/// A node's certificate is valid for 90 days.
const CERTIFICATE_AGE: SignedDuration = SignedDuration::from_hours(200 * 24);
/// Length of one busy/idle cycle.
const STRESS_PERIOD: Duration = Duration::from_millis(20);

impl Injection<'_> {
    pub(super) fn local(&self) -> Result<&LocalCluster> {
        self.run.target.local().ok_or_else(|| "this fault requires local nodes started by the tool".into())
    }

    /// Steps the node's wall clock through libfaketime, which rereads its offset file on every call.
    pub(super) fn step_clock(&self, node: &Node) -> Evidence {
        let (local, seconds) = (self.local()?, self.step.time_offset.map_or(0, |offset| offset.0));
        local.write(&node.name, "clock", &format!("{seconds:+}"))?;
        self.hold();
        let members = node.api.get::<Vec<Value>>("/cluster/nodes");
        local.write(&node.name, "clock", "+0")?;
        let offsets = members?.into_iter().filter_map(|member| Some(-member["clockOffsetMs"].as_f64()? / 1e3));
        let seen = offsets.into_iter().find(|offset| (offset - seconds as f64).abs() < 0.5);
        seen.map(|offset| format!("the node's clock was offset by {offset:+.0} s from a peer's"))
            .ok_or("the node did not report this clock offset for any peer".into())
    }

    /// Restarts the node with an expired certificate, as if it had been offline for months.
    pub(super) fn expire_certificate(&self, node: &Node) -> Evidence {
        let (local, name) = (self.local()?, &node.name);
        let key = self.run.target.nodes().iter().find_map(|voter| local.read(&voter.name, "data/ca.key").ok());
        let (key, pem) = (key.ok_or("no node has the CA key")?, local.read(name, "data/node.pem")?);
        let leaf = Leaf::from_pem(pem.as_bytes(), local.read(name, "data/node.key")?.as_bytes());
        let then = WallClock::from_unix_micros((Timestamp::now() - CERTIFICATE_AGE).as_microsecond());
        let expired = leaf.and_then(|leaf| Authority::from_key_pem(key.as_bytes())?.issue(leaf.node(), then));
        let expired = expired.map_err(|error| error.to_string())?;
        self.restart(node, Interruption::Kill, || {
            local.write(name, "data/node.pem", &expired.certificate_pem())?;
            local.write(name, "data/node.key", &expired.key_pem())?;
            // With the CA key, a voter would sign its own certificate instead of requesting one.
            let _ = std::fs::remove_file(local.file(name, "data/ca.key"));
            std::fs::remove_file(local.file(name, "data/node.pair")).map_err(|error| error.to_string())
        })?;
        match local.read(name, "data/node.pem")? {
            renewed if renewed == pem || renewed == expired.certificate_pem() => {
                Err("the node did not get a new certificate".into())
            }
            _ => Ok("the node got a new certificate".into()),
        }
    }

    /// Kills the node and restarts it without the default folder of recordings, as if that disk had been replaced.
    pub(super) fn lose_recordings(&self, node: &Node) -> Evidence {
        let folder = self.local()?.file(&node.name, "recordings");
        self.restart(node, Interruption::Kill, || {
            std::fs::remove_dir_all(&folder).map_err(|error| format!("cannot delete the node's recordings: {error}"))
        })?;
        Ok("a new process runs without the recordings".into())
    }

    /// Keeps the node from creating files in the default folder of recordings.
    pub(super) fn block_recordings(&self, node: &Node) -> Evidence {
        let folder = self.local()?.file(&node.name, "recordings");
        let failed = |error| format!("{}: {error}", folder.display());
        block_folder(&folder).map_err(failed)?;
        self.hold();
        unblock_folder(&folder).map_err(failed)?;
        Ok("a file was in the place of the recordings".into())
    }

    pub(super) fn stall(&self, node: &Node) -> Evidence {
        let _stalls = Stalls::begin(self.local()?.pid(&node.name)?);
        self.hold();
        Ok("the process was paused for 200 ms of every 600".into())
    }

    /// Takes all free space on the disk of the node's data folder, as another program would.
    pub(super) fn fill_disk(&self, node: &Node) -> Evidence {
        let filler = self.local()?.fill_disk(&node.name)?;
        self.hold();
        Ok(format!("the disk was full after {:.0} MB", filler.bytes as f64 / 1e6))
    }

    pub(super) fn stress_processors(&self) -> Evidence {
        let busy = STRESS_PERIOD.mul_f64(self.step.load.unwrap_or_default().0);
        let (cores, end_ns) = (std::thread::available_parallelism().map_or(1, usize::from), self.end_ns());
        let used = in_parallel(&vec![(); cores], |()| {
            while now_ns() < end_ns && self.run.aborted.sleep(STRESS_PERIOD - busy) {
                let began = Instant::now();
                while began.elapsed() < busy {}
            }
            thread_cpu()
        });
        self.hold_until(end_ns);
        let share = used.iter().sum::<Duration>().div_duration_f64(self.planned.duration) / cores as f64;
        Ok(format!("used {:.0} % of {cores} cores", share * 100.0))
    }
}
