//! The changes that users request: events, protection and deletion.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::time::Duration;

use tracing::warn;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{EventCommand, EventStart, EventStatus};

use super::holders::{Audience, HolderKind, STORAGE_LABEL};
use super::{Archive, ArchiveError, ArchiveScope, Deletion, Gathered};
use crate::holder::{Holder, OverlapQuery};

const EVENT_LOG_WAIT: Duration = Duration::from_millis(50);

impl Archive {
    /// Changes a path's event on all nodes. Returns it as the recording node knows it, or else as any node does, with
    /// that node's label. Fails if the path's owner does not confirm it.
    pub async fn event(
        &self,
        path: &PathName,
        command: EventCommand,
    ) -> Result<Gathered<Option<(EventStatus, String)>>, ArchiveError> {
        self.event_on(&self.nodes(ArchiveScope::Cluster, Some(path)), path, command).await
    }

    /// Starts or extends the event of a camera that this node pulls. That happens too often to tell a fleet of edges.
    pub async fn camera_event(&self, path: &PathName, length: Duration) -> Result<(), ArchiveError> {
        let start = EventStart { before_micros: None, after_micros: length.as_micros() as u64, is_protected: false };
        self.event_on(&self.core_nodes(), path, EventCommand::Start(start)).await.map(drop)
    }

    /// Records a path of this node for a while, because its camera's events are down. That leaves no mark on the timeline.
    pub fn record_fallback(&self, path: &PathName, length: Duration) {
        self.recorders.extend_fallback(path, length);
    }

    /// The requests that resume the events which outlast a restart.
    pub(crate) fn running_events(&self) -> Vec<(PathName, EventStart)> {
        self.saved_events.running(self.fabric.clock().wall().unix_micros())
    }

    /// Continues an event that began in this node's absence, unless a stop has overtaken the news of it.
    pub(crate) fn resume_event(&self, path: &PathName, start: EventStart) {
        if !self.recorders.has_event_just_ended(path)
            && let Err(error) = self.change_event(path, EventCommand::Start(start))
        {
            warn!(%path, "an event that began in this node's absence is not recorded: {error}");
        }
    }

    fn change_event(&self, path: &PathName, command: EventCommand) -> io::Result<Option<EventStatus>> {
        let status = self.recorders.change_event(path, command)?;
        if let Some(status) = &status {
            self.saved_events.note(path, status, self.fabric.clock().wall().unix_micros());
        }
        Ok(status)
    }

    async fn event_on(
        &self,
        nodes: &Audience,
        path: &PathName,
        command: EventCommand,
    ) -> Result<Gathered<Option<(EventStatus, String)>>, ArchiveError> {
        let answers = nodes.ask(|holder| async move {
            match &holder.kind {
                HolderKind::Node(node) => node.event(path.clone(), command).await,
                _ => self.local_event(path, command).await,
            }
        });
        let mut event = answers.await?.map(|answers| {
            let known = answers.into_iter().filter_map(|(holder, status)| Some((status?, holder.label.clone())));
            known.reduce(|best, next| if next.0.is_recording { next } else { best })
        });
        if let Some((EventStatus { dates, is_protected: true, .. }, _)) = &event.found {
            let storages = self.storages(ArchiveScope::Cluster);
            let protected = protect_on(&storages, &OverlapQuery::new(path, dates.clone()), true).await;
            event.missing.extend(protected.map_or_else(|_| [STORAGE_LABEL.to_owned()].into(), |it| it.missing));
        }
        match self.owner_label(path).filter(|owner| event.missing.contains(owner)) {
            Some(owner) => {
                Err(ArchiveError::Failed(format!("node {owner} owns the path and did not confirm the event")))
            }
            None => Ok(event),
        }
    }

    /// The event takes effect without waiting for the disk. The recorder protects the segments that it writes later.
    pub(crate) async fn local_event(
        &self,
        path: &PathName,
        command: EventCommand,
    ) -> Result<Option<EventStatus>, ArchiveError> {
        let status = self.change_event(path, command)?;
        if let Some(status) = &status {
            self.log_event(path.clone(), status.dates.clone()).await;
        }
        if let Some(EventStatus { dates, is_protected: true, .. }) = &status {
            <dyn Holder>::protect_all(&self.local, &OverlapQuery::new(path, dates.clone()), true).await?;
        }
        Ok(status)
    }

    /// Waits briefly, so that an event's requests are noted in order.
    async fn log_event(&self, path: PathName, dates: Range<i64>) {
        let retention = self.config().paths.record(&path).and_then(|(_, record)| match record.upload() {
            Some(_) => Some(record.delete_after?.max(record.upload_delete_after?)),
            None => record.delete_after,
        });
        let (log, now) = (self.events.clone(), self.fabric.clock().wall().unix_micros());
        let note = spawn_blocking(move || {
            if let Err(error) = log.note(&path, &dates, now, retention) {
                warn!(%path, "an event is recorded, but will not be marked on the timeline: {error}");
            }
        });
        let _ = tokio::time::timeout(EVENT_LOG_WAIT, note).await;
    }

    /// Protects the segments that overlap an interval on all holders, or ends their protection. Returns their starts.
    pub async fn protect(
        &self,
        path: &PathName,
        interval: Range<i64>,
        is_protected: bool,
    ) -> Result<Gathered<BTreeSet<i64>>, ArchiveError> {
        if !is_protected && self.cluster.is_edge() {
            return Err(ArchiveError::NotFromEdge);
        }
        let holders = self.holders(ArchiveScope::Cluster, Some(path));
        protect_on(&holders, &OverlapQuery::new(path, interval), is_protected).await
    }

    /// Deletes a segment and its copies wherever they are, unless one is protected. A holder that is missing may
    /// still have it.
    pub async fn delete(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Deletion>, ArchiveError> {
        let Gathered { found: files, missing } = self.with_copies(scope, path, start_micros).await?;
        if files.iter().any(|(_, file)| file.is_protected) {
            return Ok(Gathered { found: Deletion::Protected, missing });
        }
        // An edge deletes only what nobody else has.
        let scope = match self.cluster.is_edge() {
            true if files.iter().any(|(holder, _)| !holder.is_here()) => return Err(ArchiveError::NotFromEdge),
            true => ArchiveScope::Local,
            false => scope,
        };
        let starts: BTreeSet<i64> = files.iter().map(|(_, file)| file.start_micros).chain([start_micros]).collect();
        let mut all = Gathered { found: Deletion::NotFound, missing };
        // The storages come second, because a node may have been uploading the segment.
        let audiences = [self.nodes(scope, Some(path)), self.storages(scope)];
        for start in starts {
            for audience in &audiences {
                let answers = audience.ask(|holder| async move { holder.delete(path.clone(), start).await }).await?;
                let outcome = answers.found.into_iter().map(|(_, outcome)| outcome).max().unwrap_or_default();
                all.found = all.found.max(outcome);
                all.missing.extend(answers.missing);
                if outcome == Deletion::Protected {
                    break;
                }
            }
        }
        Ok(all)
    }

    fn owner_label(&self, path: &PathName) -> Option<String> {
        if self.fabric.is_online_here(path) {
            return Some(self.fabric.node().to_owned());
        }
        let owner = self.fabric.owner(path)?;
        self.cluster.state().read().members().get(owner).map(|member| member.facts.name.clone())
    }
}

async fn protect_on(
    holders: &Audience,
    query: &OverlapQuery,
    is_protected: bool,
) -> Result<Gathered<BTreeSet<i64>>, ArchiveError> {
    let answers = holders.ask(|holder| async move { holder.protect_all(query, is_protected).await }).await?;
    Ok(answers.map(|all| all.into_iter().flat_map(|(_, starts)| starts).collect()))
}
