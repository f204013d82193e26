//! A reconnecting publisher. It fails over to the next node or, if the stream has two publishers, reconnects to its own
//! node as a standby.

use super::feed::{FeedAction, feed, with_offer};
use crate::experiment::Result;
use crate::experiment::encoder::{Encoder, EncoderState};
use crate::experiment::state::{RECONNECT, Run};
use crate::probe::ProbeError;
use crate::probe::protocol::{self, Transport};

impl Encoder {
    pub(super) fn keep_publishing(&self, run: &Run) {
        while !run.over.is_set() {
            let is_dropped = self.state.lock().drops > 0;
            if is_dropped {
                run.over.sleep(RECONNECT / 5);
            } else if self.publish(run).is_err() {
                if self.stream.standby_on.is_none() {
                    let (nodes, mut state) = (run.target.nodes(), self.state.lock());
                    state.node = nodes.iter().find(|node| node.name > state.node).unwrap_or(&nodes[0]).name.clone();
                }
                run.over.sleep(RECONNECT);
            }
        }
    }

    /// Publishes over one connection until it ends. Returns an error unless the publisher was told to stop.
    pub(in crate::experiment) fn publish(&self, run: &Run) -> Result<()> {
        let published = self.connect_and_feed(run);
        let mut state = self.state.lock();
        state.is_standby |= state.connected_to.take().is_some() && self.stream.standby_on.is_some();
        state.error = published.clone().err().unwrap_or_default();
        published
    }

    fn connect_and_feed(&self, run: &Run) -> Result<()> {
        let node = self.state.lock().node.clone();
        let mut url = run.node(&node)?.url(self.stream.publish, &self.path)?;
        if self.state.lock().is_standby {
            url.query = "?standby=1".into();
        }
        let connected = with_offer(&self.stream, |offer| protocol::publish(&url, Transport::Tcp, offer));
        if matches!(connected, Err(ProbeError::Refused { .. } | ProbeError::Session { .. })) {
            self.state.lock().refusals += 1;
            run.seen.lock().publishers_refused += 1;
        }
        let mut sink = connected.map_err(|error| error.to_string())?;
        self.state.lock().connections += 1;
        self.state.lock().connected_to = Some(node.clone());
        let order = || self.state.lock().order(&node);
        feed(run, &self.stream, (&self.path, Some(&node)), &mut *sink, order).map_err(|error| error.to_string())
    }
}

impl EncoderState {
    fn order(&mut self, connected_to: &str) -> FeedAction {
        if self.drops > 0 || self.node != connected_to {
            return FeedAction::Stop;
        }
        self.skipped += u64::from(self.stalls > 0);
        if self.stalls > 0 { FeedAction::Skip } else { FeedAction::Send }
    }
}
