//! Client faults: publishers that disconnect, stall, move or compete, slow readers, and reader storms.

use std::sync::Arc;
use std::thread;

use super::{Evidence, Injection, in_parallel, stream};
use crate::experiment::encoder::Encoder;
use crate::experiment::schema::{Action, Protocol};
use crate::experiment::target::Node;
use crate::experiment::workload::{Viewer, Visit};
use crate::experiment::{Result, millis, nanos};
use crate::probe::clock::now_ns;

impl Injection<'_> {
    /// Disconnects the publisher for the whole duration or, when flapping, for half of each cycle.
    pub(super) fn drop_publisher(&self) -> Evidence {
        let (encoder, turns) = (self.active_encoder()?, self.step.count.unwrap_or(1));
        let turn = self.planned.duration / turns;
        let away = if self.step.action == Action::PublisherFlap { turn / 2 } else { turn };
        let mut closed = 0;
        for _ in 0..turns {
            let was_connected = encoder.connection().is_ok();
            encoder.state.lock().drops += 1;
            self.hold_for(away);
            closed += u32::from(was_connected && encoder.connection().is_err());
            encoder.state.lock().drops -= 1;
            self.hold_for(turn - away);
        }
        if closed > 0 { Ok(format!("connections closed: {closed}")) } else { Err("no connection was closed".into()) }
    }

    pub(super) fn stall_publisher(&self) -> Evidence {
        let encoder = self.active_encoder()?;
        let before = encoder.state.lock().skipped;
        encoder.state.lock().stalls += 1;
        self.hold();
        let mut state = encoder.state.lock();
        state.stalls -= 1;
        match state.skipped - before {
            0 => Err("the publisher was not sending".into()),
            frames => Ok(format!("frames withheld: {frames}")),
        }
    }

    pub(super) fn move_publisher(&self) -> Evidence {
        let encoder = self.active_encoder()?;
        let (from, before) = (encoder.connection()?, encoder.state.lock().connections);
        encoder.state.lock().node = self.nodes[0].name.clone();
        self.hold();
        let to = self.eventually(|| {
            let is_new = encoder.state.lock().connections > before;
            if is_new { encoder.connection() } else { Err("no node accepted the publisher".into()) }
        })?;
        if to == from {
            Err(format!("the publisher reconnected to {from}"))
        } else {
            Ok(format!("the publisher moved from {from} to {to}"))
        }
    }

    /// Adds a competing publisher that makes a single connection attempt.
    pub(super) fn add_publisher(&self, node: &Node) -> Evidence {
        let stream = stream(self.run, self.step)?;
        let rival = Encoder::new(stream, &self.run.path(&stream.path), &node.name, false);
        let published = thread::scope(|scope| {
            scope.spawn(|| {
                self.hold();
                rival.state.lock().drops += 1;
            });
            rival.publish(self.run)
        });
        let state = rival.state.lock();
        match published {
            Err(error) if state.refusals > 0 => Ok(format!("the second publisher was refused: {error}")),
            Err(error) if state.connections == 0 => Err(error),
            _ => Ok("the second publisher was accepted".into()),
        }
    }

    /// Adds a reader that reads nothing for three quarters of the duration and then catches up.
    pub(super) fn slow_reader(&self, node: &Node) -> Evidence {
        let pause_ns = nanos(self.planned.duration) * 3 / 4;
        let viewer = self.viewer(node, Visit { reads_from_ns: now_ns() + pause_ns, leaves_ns: self.end_ns() })?;
        viewer.watch(self.run);
        self.hold_until(0);
        let record = &self.run.seen.lock().readers[viewer.index];
        match record.longest_wait_ns().filter(|wait_ns| *wait_ns > pause_ns / 2) {
            Some(wait_ns) => {
                Ok(format!("the reader paused for {:.0} ms; frames lost: {}", millis(wait_ns), record.lost))
            }
            None => Err("the reader received no frame after its pause".into()),
        }
    }

    /// Adds readers that join during the first quarter of the duration and all leave at the end.
    pub(super) fn storm(&self, node: &Node) -> Evidence {
        let (count, visit) = (self.step.count.unwrap_or(1), Visit { reads_from_ns: 0, leaves_ns: self.end_ns() });
        let served = in_parallel(&Vec::from_iter(0..count), |turn| {
            self.run.aborted.sleep(self.planned.duration / 4 * *turn / count);
            let viewer = self.viewer(node, visit)?;
            viewer.watch(self.run);
            Ok(u32::from(self.run.seen.lock().readers[viewer.index].first_frame_ns.is_some()))
        });
        self.hold_until(0);
        match served.into_iter().sum::<Result<u32>>()? {
            0 => Err("no reader received video".into()),
            served => Ok(format!("{served} of {count} readers received video")),
        }
    }

    fn viewer(&self, node: &Node, visit: Visit) -> Result<Viewer> {
        let (stream, protocol) = (stream(self.run, self.step)?, self.step.protocol.unwrap_or(Protocol::Rtsp));
        let path = node.url(protocol, &self.run.path(&stream.path))?.path;
        Ok(Viewer::new(self.run, &node.name, stream, &path, protocol, Some(visit)))
    }

    /// Returns the publisher connected to the owner, as opposed to its standby.
    fn active_encoder(&self) -> Result<Arc<Encoder>> {
        let path = self.run.path(&stream(self.run, self.step)?.path);
        let owner = self
            .run
            .seen
            .lock()
            .owners()
            .get(&*path)
            .and_then(|epochs| Some(epochs.values().next_back()?.0.to_owned()));
        let encoders = self.run.encoders_of(&path).into_iter();
        encoders
            .min_by_key(|encoder| encoder.connection().ok() != owner)
            .ok_or_else(|| "the stream has no publisher".into())
    }
}
