//! The changes that users request: events and deletion.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::time::Duration;

use tracing::warn;
use weft_cluster::task::spawn_blocking;
use weft_config::Paths;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{EventCommand, EventStart, EventStatus};

use super::holders::{Audience, HolderKind, STORAGE_LABEL};
use super::protection::{is_protected, mark};
use super::{Archive, ArchiveError, ArchiveScope, Deletion, Gathered};
use crate::holder::{Holder, OverlapQuery};

const EVENT_LOG_WAIT: Duration = Duration::from_millis(50);

impl Archive {
    /// Changes a path's event on all nodes. Returns it as the recording node knows it, or else as any node does, with
    /// that node's label. Fails if the path's owner does not confirm it.
    pub(super) async fn event(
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

    /// Moves the running events of the cameras that have been renamed since an earlier configuration.
    pub(crate) fn follow_renames(&self, earlier: &Paths) {
        let paths = &self.config().paths;
        let new_name = |name: &PathName| {
            let former = paths.former_cameras(name).iter().find(|former| former.renamed_at > earlier.last_rename())?;
            Some(former.camera.clone())
        };
        for (path, status) in self.recorders.move_events(new_name) {
            self.saved_events.note(&path, &status, self.fabric.clock().wall().unix_micros());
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
            let protected = mark(&storages, &OverlapQuery::new(path, dates.clone())).await;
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
            self.log_event(path.clone(), status.clone()).await;
        }
        if let Some(EventStatus { dates, is_protected: true, .. }) = &status {
            <dyn Holder>::protect_all(&self.local, &OverlapQuery::new(path, dates.clone()), true).await?;
        }
        Ok(status)
    }

    /// Waits briefly, so that an event's requests are noted in order.
    async fn log_event(&self, path: PathName, event: EventStatus) {
        let retention = self.retention_of(&path);
        let (log, now) = (self.events.clone(), self.fabric.clock().wall().unix_micros());
        let note = spawn_blocking(move || {
            if let Err(error) = log.note(&path, &event, now, retention) {
                warn!(%path, "an event is recorded, but will not be marked on the timeline: {error}");
            }
        });
        let _ = tokio::time::timeout(EVENT_LOG_WAIT, note).await;
    }

    /// The events of a camera that overlap an interval, as this node has noted them. Oldest first.
    pub(crate) async fn events_within(&self, path: &PathName, interval: Range<i64>) -> Vec<Range<i64>> {
        let footage = self.config().paths.footage_of(path);
        let log = self.events.clone();
        let read = move || {
            footage.iter().filter_map(|it| Some(log.within(&it.name, &it.clip(&interval)?))).flatten().collect()
        };
        let mut events: Vec<Range<i64>> = spawn_blocking(read).await.unwrap_or_default();
        events.sort_by_key(|event| event.start);
        events
    }

    /// Deletes a segment and its copies wherever they are, unless one is protected. A holder that is missing may
    /// still have it.
    pub async fn delete(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Deletion>, ArchiveError> {
        // A pattern may record another camera under a former name, and then that name leads to the footage of both.
        let paths = &self.config().paths;
        let camera = paths.camera_of(path, start_micros);
        if camera != path && paths.renamed_to(path) == Some(camera) && paths.is_recorded(path) {
            return Err(ArchiveError::OfRenamedCamera(camera.clone()));
        }
        let mut all = Gathered::<Deletion>::default();
        for name in self.names_at(path, start_micros) {
            let Gathered { found, missing } = self.delete_under(scope, &name, start_micros).await?;
            all.found = all.found.max(found);
            all.missing.extend(missing);
        }
        Ok(all)
    }

    async fn delete_under(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Deletion>, ArchiveError> {
        let Gathered { found: files, missing } = self.with_copies(scope, path, start_micros).await?;
        if files.iter().any(|(_, file)| is_protected(&self.config().paths, path, file)) {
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
