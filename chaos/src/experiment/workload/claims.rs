//! Publishers that claim a new path in each round, either racing on all nodes or on one node at a time.

use std::sync::Arc;
use std::time::Duration;

use super::feed::with_offer;
use crate::experiment::observe::ClaimRecord;
use crate::experiment::schema::{Protocol, StreamSpec};
use crate::experiment::state::Run;
use crate::experiment::{Result, nanos};
use crate::probe::clock::now_ns;
use crate::probe::protocol::{StreamParams, Transport};
use crate::probe::rtsp;

pub(super) fn start(run: &Arc<Run>, every: Duration, race: bool) {
    let nodes = run.target.nodes();
    let count = nodes.len() as u64;
    for (turn, node) in (0..).zip(nodes) {
        run.spawn(move |run| {
            with_offer(&StreamSpec { audio: false, ..StreamSpec::default() }, |offer| {
                let rounds = std::iter::repeat_with(|| now_ns() / nanos(every) + 1);
                let rounds = rounds.take_while(|round| run.over.sleep_until(round * nanos(every)));
                for round in rounds.filter(|round| race || round % count == turn) {
                    let record = claim(run, &node.name, format!("{}claim-{round}", run.prefix), offer);
                    run.seen.lock().claims.extend(record);
                }
            });
        });
    }
}

fn claim(run: &Run, name: &str, path: String, offer: StreamParams<'_>) -> Result<ClaimRecord> {
    let node = run.node(name)?;
    let announced = rtsp::announce(&node.url(Protocol::Rtsp, &path)?, Transport::Tcp, offer);
    let began_ns = now_ns();
    let publisher = announced.and_then(|stream| stream.record());
    let (time, is_granted) = (began_ns..now_ns(), publisher.is_ok());
    let ownership = is_granted.then(|| node.api.path(&path).ok()?.ownership()).flatten();
    Ok(ClaimRecord { path, node: name.into(), time, read_ns: now_ns(), is_granted, ownership })
}
