//! Sends requests about recordings to the places that hold them: this node, other nodes, and the second storage.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{MemberRecord, MemberState, NodeId};
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{RecordingRequest, RecordingResponse};

use super::archive::{ArchiveError, ArchiveScope, Gathered};
use super::paging::all_pages;
use super::storage;
use super::store::Store;
use crate::limits::RECORDING_ANSWER_BYTES_MAX;

/// The timeout for a request to another node. It is longer than for other API lists because the node searches its disk.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The label of the second storage in lists of nodes.
pub(super) const STORAGE_LABEL: &str = "storage";

/// A place that has segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    Node(NodeId),
    /// The second storage of the request's path. Each node reads it directly.
    Storage,
}

/// Reaches all holders. Cheap to clone.
#[derive(Clone)]
pub(super) struct Holders {
    pub(super) store: Store,
    pub(super) fabric: Fabric,
    pub(super) cluster: Cluster,
}

/// The holders to ask with their labels, and the labels of those that are down.
pub(super) type Audience = (Vec<(Holder, String)>, BTreeSet<String>);

impl Holders {
    pub(super) const fn here(&self) -> Holder {
        Holder::Node(self.cluster.id())
    }

    /// Merges the answers of all holders that a request concerns.
    pub(super) async fn gather<T: Default>(
        &self,
        scope: ArchiveScope,
        request: RecordingRequest,
        merge: impl FnMut(&mut T, Holder, RecordingResponse),
    ) -> Result<Gathered<T>, ArchiveError> {
        let (mut holders, missing) = self.nodes(scope);
        holders.extend(self.has_storage(scope, &request).then(|| (Holder::Storage, STORAGE_LABEL.to_owned())));
        self.gather_from((holders, missing), request, merge).await
    }

    /// Merges all pages of each holder's answer. Fails only if every holder fails, and then returns the first error.
    pub(super) async fn gather_from<T: Default>(
        &self,
        (holders, missing): Audience,
        request: RecordingRequest,
        mut merge: impl FnMut(&mut T, Holder, RecordingResponse),
    ) -> Result<Gathered<T>, ArchiveError> {
        let pages_of =
            |holder| all_pages(request.clone(), move |request, within| self.ask_within(holder, request, within));
        let mut answers = join_all(holders.iter().map(|(holder, _)| pages_of(*holder))).await;
        if answers.iter().all(Result::is_err) {
            answers.swap_remove(0)?;
        }
        let mut gathered = Gathered { found: T::default(), missing };
        for ((holder, label), answer) in holders.into_iter().zip(answers) {
            match answer {
                Ok(pages) => pages.into_iter().for_each(|page| merge(&mut gathered.found, holder, page)),
                Err(_) => drop(gathered.missing.insert(label)),
            }
        }
        Ok(gathered)
    }

    /// Whether a request concerns a second storage.
    pub(super) fn has_storage(&self, scope: ArchiveScope, request: &RecordingRequest) -> bool {
        scope == ArchiveScope::Cluster && storage::is_concerned(&self.store.config.load(), request)
    }

    /// Returns the media nodes, beginning with this one.
    pub(super) fn nodes(&self, scope: ArchiveScope) -> Audience {
        let state = self.cluster.state().read();
        let is_other = |(node, member): &(NodeId, &MemberRecord)| {
            scope == ArchiveScope::Cluster && *node != self.cluster.id() && !member.facts.witness
        };
        let (down, up): (Vec<_>, Vec<_>) =
            state.members().iter().filter(is_other).partition(|(_, member)| member.state == MemberState::Down);
        let up = up.into_iter().map(|(node, member)| (Holder::Node(node), member.facts.name.clone()));
        let up: Vec<_> = [(self.here(), self.fabric.node().to_owned())].into_iter().chain(up).collect();
        // A reinstalled machine is a new node with the same label.
        let is_back = |label: &String| up.iter().any(|(_, up)| up == label);
        let down =
            down.into_iter().map(|(_, member)| member.facts.name.clone()).filter(|label| !is_back(label)).collect();
        (up, down)
    }

    pub(super) fn label(&self, holder: Holder) -> String {
        match holder {
            Holder::Storage => STORAGE_LABEL.to_owned(),
            _ if holder == self.here() => self.fabric.node().to_owned(),
            Holder::Node(node) => {
                let state = self.cluster.state().read();
                state.members().get(node).map(|member| member.facts.name.clone()).unwrap_or_default()
            }
        }
    }

    pub(super) async fn ask(
        &self,
        holder: Holder,
        request: RecordingRequest,
    ) -> Result<RecordingResponse, ArchiveError> {
        self.ask_within(holder, request, RESPONSE_TIMEOUT).await
    }

    /// The second storage has timeouts of its own.
    pub(super) async fn ask_within(
        &self,
        holder: Holder,
        request: RecordingRequest,
        within: Duration,
    ) -> Result<RecordingResponse, ArchiveError> {
        let response = match holder {
            Holder::Storage => Some(storage::ask(self.store.config.load_full(), request).await),
            _ if holder == self.here() => Some(self.store.ask(request).await),
            Holder::Node(node) => {
                let answer = self.fabric.ask(node, request.encode(), within, RECORDING_ANSWER_BYTES_MAX).await;
                let frame = answer.and_then(|answer| WireFrame::read(answer, RECORDING_ANSWER_BYTES_MAX).ok());
                frame.and_then(|frame| RecordingResponse::decode(&frame).ok()?)
            }
        };
        match response.ok_or(ArchiveError::NoAnswer)? {
            RecordingResponse::Failed(why) => Err(ArchiveError::Failed(why)),
            response => Ok(response),
        }
    }
}
