//! Saves the footage that only one node has, before that node is retired.
//!
//! A segment goes to its second storage if that works, and otherwise to the core node with the most space. The source keeps
//! its files. Nothing is stored about a run: the next one finds what is still missing elsewhere.
//!
//! | File | Runs on | Job |
//! |---|---|---|
//! | `job` | The node that was asked | Finds the segments, and has each one saved |
//! | `queries` | All three | Carries the requests of the job to the other two |
//! | `source` | The retiring node | Uploads a segment, or describes it |
//! | `receiver` | Another core node | Downloads a segment, and adds it to its own |

mod job;
mod queries;
mod receiver;
mod source;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn;
use weft_proto::id::PathName;

use self::job::EvacuationJob;
use crate::amount::Amount;
use crate::archive::{Archive, ArchiveError, ArchiveScope, LabelledHolder};
use crate::retention::Retention;

/// The evacuations that this node runs or takes part in.
pub struct Evacuations {
    archive: Archive,
    retention: Arc<Retention>,
    /// The latest for each source.
    jobs: Mutex<BTreeMap<NodeId, Arc<EvacuationJob>>>,
    /// Held while a download grows.
    receiving: tokio::sync::Mutex<()>,
}

/// The state of an evacuation.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct EvacuationProgress {
    /// Whether it has ended.
    pub finished: bool,
    /// The footage that only the node had, as far as it has been counted.
    pub total: Amount,
    /// The part of it that is safe. The bytes include those of a segment that is under way.
    pub saved: Amount,
    /// The first reason why footage was not saved.
    pub error: Option<String>,
}

impl Evacuations {
    pub(crate) fn new(archive: Archive, retention: Arc<Retention>) -> Self {
        Self { archive, retention, jobs: Mutex::default(), receiving: tokio::sync::Mutex::default() }
    }

    /// Starts to evacuate a node, or one path of it, unless that is running. An error says why it is refused.
    pub fn start(self: &Arc<Self>, node: &str, only: Option<PathName>) -> Result<EvacuationProgress, String> {
        if !self.archive.cluster.is_core() {
            return Err("this node is an edge or a pool node: send the command to a core node".into());
        }
        let (id, source) = self.find(node).ok_or_else(|| format!("no running media node is called {node}"))?;
        let mut jobs = self.jobs.lock();
        if let Some(running) = jobs.get(&id).filter(|job| job.is_running()) {
            return (running.only == only).then(|| running.poll()).ok_or_else(|| {
                format!("another evacuation of {node} is running; an interrupted one ends within a minute")
            });
        }
        let job = Arc::new(EvacuationJob::new(id, source, only));
        jobs.insert(id, job.clone());
        spawn(job.run(self.clone()));
        Ok(EvacuationProgress::default())
    }

    /// The state of a node's latest evacuation. It continues only while somebody asks.
    pub fn progress(&self, node: &str) -> Option<EvacuationProgress> {
        let jobs = self.jobs.lock();
        // The node may have gone down meanwhile.
        let job =
            self.find(node).map_or_else(|| jobs.values().find(|job| job.source.label == node), |(id, _)| jobs.get(&id));
        Some(job?.poll())
    }

    fn find(&self, node: &str) -> Option<(NodeId, Arc<LabelledHolder>)> {
        let nodes = self.archive.nodes(ArchiveScope::Cluster, None).holders.into_iter();
        nodes
            .filter_map(|holder| Some((holder.node?, holder)))
            .find(|(id, holder)| holder.label == node || id.to_string() == node)
    }
}

fn cause(error: &ArchiveError) -> String {
    match error {
        ArchiveError::Failed(why) => why.clone(),
        _ => "a node does not respond".to_owned(),
    }
}

fn path_name(text: &str) -> io::Result<PathName> {
    PathName::new(text).map_err(io::Error::other)
}
