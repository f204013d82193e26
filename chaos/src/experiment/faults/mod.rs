//! Injects one fault, holds it for its duration, ends it, and collects evidence that it took effect.

mod clients;
mod leases;
mod lines;
mod machine;
mod nodes;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::observe::FaultRecord;
use super::schedule::{Planned, Seeded};
use super::schema::{Action, Step, StreamSpec};
use super::select::choose;
use super::state::Run;
use super::target::{Interruption, Node, retry};
use super::{Result, nanos, verdict};
use crate::probe::clock::now_ns;

/// Evidence that a fault took effect, or the reason why it did not.
type Evidence = Result<String>;

/// A fault in progress.
struct Injection<'a> {
    run: &'a Arc<Run>,
    step: &'a Step,
    planned: &'a Planned,
    nodes: Vec<Arc<Node>>,
    /// Index of its `FaultRecord`.
    index: usize,
}

/// Injects a fault and blocks until it is over.
pub(super) fn inject(run: &Arc<Run>, planned: &Planned) {
    let step = &run.experiment.method[planned.step];
    let selected = select(run, step, planned.seed);
    let names: Vec<String> = selected.iter().flatten().map(|node| node.name.clone()).collect();
    let title = if names.is_empty() { step.name() } else { format!("{} on {}", step.name(), names.join(", ")) };
    run.log_progress(&title);
    let index = {
        let faults = &mut run.seen.lock().faults;
        faults.push(FaultRecord::begin(planned.step, step.action, names.clone(), now_ns()));
        faults.len() - 1
    };
    let evidence = selected.and_then(|nodes| Injection { run, step, planned, nodes, index }.apply());
    if step.action.signals_process() {
        run.stopped.lock().retain(|name| !names.contains(name));
    }
    match &evidence {
        Ok(evidence) => run.log_progress(&format!("{title} is over: {evidence}")),
        Err(why) => run.log_progress(&format!("{title} failed: {why}")),
    }
    let record = &mut run.seen.lock().faults[index];
    record.evidence = evidence;
    record.is_over = true;
}

fn select(run: &Run, step: &Step, seed: u64) -> Result<Vec<Arc<Node>>> {
    use Action::*;
    if matches!(step.action, Check | Wait | CpuStress | PublisherDrop | PublisherFlap | PublisherStall) {
        return Ok(Vec::new());
    }
    let mut candidates = run.matching(&step.selector)?;
    if step.action.is_on_publisher() {
        let encoders = run.encoders_of(&run.path(&stream(run, step)?.path));
        candidates.retain(|node| encoders.iter().all(|encoder| encoder.state.lock().node != node.name));
    }
    // Select and mark under one lock, so that two faults never stop the same process.
    let mut stopped = run.stopped.lock();
    candidates.retain(|node| !stopped.contains(&node.name));
    let nodes = choose(candidates, (step.mode, step.value), run.target.nodes().len(), &mut Seeded::new(seed))?;
    stopped.extend(nodes.iter().filter(|_| step.action.signals_process()).map(|node| node.name.clone()));
    Ok(nodes)
}

fn stream<'a>(run: &'a Run, step: &Step) -> Result<&'a StreamSpec> {
    run.experiment.stream(step.path.as_deref()).ok_or_else(|| "the workload has no such stream".into())
}

impl Injection<'_> {
    fn apply(&self) -> Evidence {
        use Action::*;
        match self.step.action {
            NodeKill => self.on_each(|node| self.restart(node, Interruption::Kill, || Ok(()))),
            NodeRestart => self.on_each(|node| self.restart(node, Interruption::Terminate, || Ok(()))),
            NodePause => self.on_each(|node| self.pause(node)),
            NodeStall => self.on_each(|node| self.stall(node)),
            NodeDrain => self.on_each(|node| self.drain(node)),
            MembershipChange => self.on_each(|node| self.replace_member(node)),
            CertExpire => self.on_each(|node| self.expire_certificate(node)),
            RecordingLoss => self.on_each(|node| self.lose_recordings(node)),
            RecordingBlock => self.on_each(|node| self.block_recordings(node)),
            DiskFill => self.on_each(|node| self.fill_disk(node)),
            ClockStep => self.on_each(|node| self.step_clock(node)),
            CpuStress => self.stress_processors(),
            Delay | Loss | Duplicate | Corrupt | Reorder | Bandwidth | Netem | Reset | Partition => {
                self.disturb_network()
            }
            Bridge => self.bridge(),
            RelayBlock => self.block_relays(),
            LinkCut | UplinkCut => self.on_each(|node| self.cut_line(node)),
            LineLimit => self.on_each(|node| self.limit_line(node)),
            AddressChange => self.on_each(|node| self.change_address(node)),
            DiskSlow | DiskFull | FsyncFail => self.disturb_disks(),
            PublisherDrop | PublisherFlap => self.drop_publisher(),
            PublisherStall => self.stall_publisher(),
            PublisherMove => self.move_publisher(),
            PublisherAdd => self.on_each(|node| self.add_publisher(node)),
            SlowReader => self.on_each(|node| self.slow_reader(node)),
            ReaderStorm => self.on_each(|node| self.storm(node)),
            Check => self.check(),
            Wait => {
                self.hold();
                Ok("wait completed".into())
            }
        }
    }

    /// Applies `fault` to all selected nodes in parallel.
    fn on_each(&self, fault: impl Fn(&Node) -> Evidence + Sync) -> Evidence {
        let mut all = in_parallel(&self.nodes, |node| fault(node)).into_iter().collect::<Result<Vec<_>>>()?;
        all.dedup();
        Ok(all.join("; "))
    }

    /// Waits for the fault's duration, or for an abort.
    fn hold(&self) {
        self.hold_for(self.planned.duration);
    }

    fn hold_for(&self, time: Duration) {
        self.hold_until(now_ns() + nanos(time));
    }

    fn hold_until(&self, end_ns: u64) {
        self.run.aborted.sleep_until(end_ns);
        self.run.seen.lock().end_fault(self.index, now_ns());
    }

    /// Returns the end time of the fault if it starts now.
    fn end_ns(&self) -> u64 {
        now_ns() + nanos(self.planned.duration)
    }

    fn check(&self) -> Evidence {
        let checked = retry(self.planned.duration, || {
            let results = verdict::evaluate(&self.step.probes, &self.run.seen.lock(), now_ns());
            verdict::all_met(&results).map(|()| results.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
        });
        self.hold_for(Duration::ZERO);
        checked
    }
}

pub(super) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
