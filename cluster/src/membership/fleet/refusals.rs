//! The boxes that were refused recently, so that the centre can show why a site stays out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::check_in::RefusedBox;

use crate::limits::MEMBERS_MAX;
use crate::ownership::NodeId;

/// A refused box tries again within a minute, so this outlasts one lost attempt.
const REFUSAL_KEPT: Duration = Duration::from_secs(150);

/// The holder of one stolen certificate cannot push out the others.
const BOXES_PER_NODE_MAX: usize = 8;

/// The latest refusal of each box.
#[derive(Debug, Default)]
pub(crate) struct RefusalBoard(BTreeMap<(NodeId, IpAddr), (RefusedBox, Now)>);

impl RefusalBoard {
    /// Records a refusal, and returns whether it is news.
    pub(crate) fn record(&mut self, refused: RefusedBox, now: Now) -> bool {
        self.0.retain(|_, (_, at)| now.since(*at) < REFUSAL_KEPT);
        let key = (refused.node, refused.address.ip());
        let copies = self.0.keys().filter(|(node, _)| *node == refused.node).count();
        let is_news = self.0.get(&key).map(|(known, _)| known.refusal.code() != refused.refusal.code());
        let fits = is_news.is_some() || copies < BOXES_PER_NODE_MAX && self.0.len() < MEMBERS_MAX;
        if fits {
            self.0.insert(key, (refused, now));
        }
        fits && is_news != Some(false)
    }

    pub(crate) fn recent(&self, now: Now) -> impl Iterator<Item = &RefusedBox> {
        self.0.values().filter(move |(_, at)| now.since(*at) < REFUSAL_KEPT).map(|(refused, _)| refused)
    }
}
