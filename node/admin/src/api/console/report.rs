//! One node's report to the console: load, links, paths and sessions.
//!
//! Reports are exchanged as JSON. Every field has a default, so that releases can add fields.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::query::{Caller, Callers, Encoded, PeerQuery};
use weft_cluster::ownership::PathScope;
use weft_cluster::ownership::State;
use weft_cluster::relay::RELAY_KIND;
use weft_config::EffectiveConfig;
use weft_proto::id::PathName;
use weft_recording::problems::{ProblemChange, RecordingProblem};

use super::Console;
use super::assets::ConsoleAddress;
use super::frame::LiveQuery;
use super::meter::MediaLoad;
use crate::api::list::NameSearch;
use crate::api::{ApiSource, CodecProps, NodeView, PathInfo, TrackInfo, rows};
use crate::limits::CONSOLE_LIST_BYTES_MAX;

/// A request for a peer's report, with the viewers' searches. If a list has to be truncated, matching items are kept first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct ReportRequest {
    /// Searches in the list of paths.
    paths: Vec<String>,
    /// Searches in the list of sessions.
    sessions: Vec<String>,
}

impl PeerQuery for ReportRequest {
    const NAME: &str = "consoleReport";
    const CALLERS: Callers = Callers::Any;
    type Response = Encoded<NodeReport>;
}

/// A request for this many points of a peer's recent load. It is sent even without viewers, because a node's history
/// dies with it.
#[derive(Serialize, Deserialize)]
pub(super) struct HistoryRequest(pub(super) usize);

impl PeerQuery for HistoryRequest {
    const NAME: &str = "consoleHistory";
    const CALLERS: Callers = Callers::Any;
    type Response = Encoded<Vec<MediaLoad>>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        !caller.scope.is_empty()
    }
}

/// One node's contribution to the inventory.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NodeReport {
    /// An edge reports none, because it shows only its own cameras and is trusted less.
    pub(super) console: Option<ConsoleAddress>,
    pub(super) load: MediaLoad,
    /// Oldest first.
    pub(super) history: Vec<MediaLoad>,
    pub(super) links: Vec<LinkSummary>,
    pub(super) paths: Vec<PathSummary>,
    pub(super) sessions: Vec<Arc<SessionSummary>>,
    /// The most urgent problems with its recordings, and their latest changes.
    pub(super) problems: Vec<RecordingProblem>,
    pub(super) problem_changes: Vec<ProblemChange>,
    /// Paths and sessions that did not fit.
    pub(super) omitted: usize,
}

/// One direction between two nodes, as the sender sees it.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct LinkSummary {
    pub(super) from: String,
    pub(super) to: String,
    round_trip_ms: Option<f64>,
    /// Loss on the worst relay connection, if there is any connection.
    pub(super) loss_percent: Option<f64>,
    bits_per_second: u64,
    /// The number of relayed paths.
    pub(super) paths: usize,
}

/// A path. A report holds one node's view of it, and a frame the merged view.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub(super) struct PathSummary {
    pub(super) name: String,
    /// The owner; empty without one.
    pub(super) node: String,
    /// As in `/v3/viewer/paths`, or `unknown` if the owner does not report.
    pub(super) state: String,
    /// The kind of its publisher.
    pub(super) source: String,
    pub(super) pulled: bool,
    /// When it went live.
    pub(super) since: Option<String>,
    /// The source's current error.
    pub(super) error: Option<String>,
    /// `recording` or `stopped`, if it has a publisher that should be recorded; otherwise empty.
    pub(super) record: String,
    pub(super) tracks: Vec<String>,
    pub(super) load: MediaLoad,
    /// Reader counts by node.
    pub(super) readers: BTreeMap<String, usize>,
    /// Pairs of sending and receiving node.
    pub(super) relays: Vec<[String; 2]>,
    /// The nodes that have a standby publisher.
    pub(super) standbys: Vec<String>,
    /// If its publisher has taken over as a standby: whether it continued with the next frame.
    pub(super) seamless: Option<bool>,
    /// If it did not, why.
    pub(super) takeover_reason: Option<String>,
    /// Reader counts of converted audio, by the codec that they get.
    pub(super) converted: BTreeMap<String, usize>,
    /// Reader counts by rendition.
    pub(super) renditions: BTreeMap<String, usize>,
    /// The node, encoder, speed and last error of each transcoded output that is running or cannot start, in words.
    pub(super) transcoders: BTreeMap<String, String>,
}

/// The fields common to sessions of all protocols.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SessionSummary {
    /// Its list under `/v3`.
    list: String,
    pub(super) id: String,
    pub(super) node: String,
    pub(super) created: String,
    remote_addr: String,
    state: String,
    pub(super) path: String,
    query: String,
    user: String,
    /// The note of its link, if it uses one.
    note: String,
    /// The title of its path.
    title: String,
    user_agent: String,
    pub(super) inbound_bytes: u64,
    pub(super) outbound_bytes: u64,
}

/// Length limit for a session's query and user. Without it, a few clients could crowd all others out of a report.
const TEXT_BYTES_MAX: usize = 256;

/// The most problems in one report.
const PROBLEMS_MAX: usize = 20;

impl ReportRequest {
    /// Returns `None` if there are no viewers.
    pub(super) fn for_viewers(viewers: Vec<Arc<LiveQuery>>) -> Option<Self> {
        let (mut paths, mut sessions) = (Vec::new(), Vec::new());
        for viewer in viewers {
            let search = format!("{} {}", viewer.search, viewer.path);
            sessions.extend((viewer.sessions > 0).then(|| search.clone()));
            paths.push(search);
        }
        (!paths.is_empty()).then_some(Self { paths, sessions })
    }

    pub(super) const fn wants_sessions(&self) -> bool {
        let Self { sessions, .. } = self;
        !sessions.is_empty()
    }
}

impl NodeReport {
    /// Builds this node's report. Takes time proportional to the number of paths and sessions, and never yields.
    pub(super) async fn of(console: &Console, scope: &PathScope, request: &ReportRequest) -> Self {
        let source = &*console.backends.node;
        let (here, in_force) = (source.info().node, console.backends.config.in_force());
        let loads = console.meter.lock().measure(&*console.backends.paths, Instant::now());
        let mut names = source.path_names().await.unwrap_or_default();
        names.extend(source.configured_paths());
        names.retain(|name| scope.contains(name));
        names.sort_unstable();
        names.dedup();
        let mut paths = Vec::new();
        for name in names.iter().filter_map(|name| PathName::new(name).ok()) {
            let load = loads.get(&name).copied().unwrap_or_default();
            // The requesting node knows the idle paths from its own configuration.
            let path = source
                .path(name)
                .await
                .ok()
                .flatten()
                .filter(|path| !path.node.is_empty() || path.trouble.is_some() || !path.readers.is_empty());
            paths.extend(path.map(|path| PathSummary::of(path, load, &here)));
        }
        let mut sessions = if request.wants_sessions() { sessions(source, &in_force, &here).await } else { Vec::new() };
        sessions.retain(|session| scope.is_all() || scope.contains(&session.path));
        let status = console.live.borrow().status.clone();
        let peers =
            status.iter().flat_map(|status| &status.nodes).filter(|node| node.name != here && node.state != "down");
        // A relay to a dead node lasts until its connection times out.
        for path in &mut paths {
            path.relays.retain(|[_, to]| peers.clone().any(|peer| peer.name == *to));
        }
        let links = peers.map(|peer| LinkSummary::of(&here, peer, &paths));
        let links = links.filter(|link| scope.is_all() || link.paths > 0).collect();
        let load = paths.iter().map(|path| path.load).sum();
        let ReportRequest { paths: path_searches, sessions: session_searches } = request;
        let omitted = fit(&mut paths, path_searches, |path, search| search.matches_words(path.searched_texts()))
            + fit(&mut sessions, session_searches, |session, search| session.matches(search));
        let recording = &console.backends.recording;
        let (problems, problem_changes) = match scope.is_all() {
            true => (recording.problems().into_iter().take(PROBLEMS_MAX).collect(), recording.problem_changes()),
            false => Default::default(),
        };
        let is_core = scope.is_all() && console.backends.others.referral().is_none();
        let address = if is_core { ConsoleAddress::of(&in_force.config) } else { None };
        Self {
            console: address,
            load,
            history: console.meter.lock().history(),
            links,
            paths,
            sessions,
            problems,
            problem_changes,
            omitted,
        }
    }
}

impl LinkSummary {
    fn of(here: &str, peer: &NodeView, paths: &[PathSummary]) -> Self {
        let sending = || peer.relay_links.iter().filter(|link| link.way == "to");
        Self {
            from: here.to_owned(),
            to: peer.name.clone(),
            round_trip_ms: sending().map(|link| link.round_trip_ms).reduce(f64::max).or(peer.round_trip_ms),
            loss_percent: sending().map(|link| link.loss_percent).reduce(f64::max),
            bits_per_second: sending().map(|link| link.sent_bits_per_second).sum(),
            paths: paths.iter().filter(|path| path.relays.iter().any(|[_, to]| *to == peer.name)).count(),
        }
    }
}

impl PathSummary {
    fn of(mut path: PathInfo, load: MediaLoad, here: &str) -> Self {
        // A path without an owner names this node, and the relay from a dead owner stays while its readers are held.
        if path.node == here && path.source.take_if(|source| source.kind == RELAY_KIND).is_some() {
            path.online = None;
        }
        let state = match (path.online, &path.trouble) {
            (None, Some(_)) => "failing",
            _ if path.node != here => "unknown",
            (Some(_), _) => "live",
            (None, None) => "waiting",
        };
        let readers = path.readers.len();
        Self {
            name: path.name,
            node: path.node,
            state: state.into(),
            source: path.source.map(|source| source.kind.into()).unwrap_or_default(),
            pulled: false,
            since: path.online.map(|since| since.to_string()),
            error: path.trouble.map(|(reason, _)| reason),
            record: path.record_state.map(|it| it.state).filter(|state| state != "waiting").unwrap_or_default(),
            tracks: path.tracks.iter().map(track_label).collect(),
            load: MediaLoad { readers: readers as u64, ..load },
            readers: (readers > 0).then(|| (here.to_owned(), readers)).into_iter().collect(),
            relays: path.relays.into_iter().map(|relay| [relay.from, relay.to]).collect(),
            standbys: path.standbys.into_iter().take(1).map(|standby| standby.node).collect(),
            seamless: path.seamless_takeover,
            takeover_reason: path.takeover_reason,
            converted: path.conversions.iter().map(|it| (it.to.to_owned(), it.readers)).collect(),
            renditions: path.renditions.iter().map(|it| (it.name.clone(), it.readers.len())).collect(),
            transcoders: path
                .renditions
                .iter()
                .filter_map(|it| Some((it.name.clone(), it.transcoder.as_ref()?.to_string())))
                .collect(),
        }
    }

    pub(super) fn searched_texts(&self) -> impl Iterator<Item = &String> {
        [&self.name, &self.node, &self.state, &self.source, &self.record].into_iter().chain(&self.tracks)
    }

    /// Whether the node owns the path or receives it through a relay.
    pub(super) fn is_on(&self, node: &str) -> bool {
        self.node == node || self.relays.iter().any(|[_, to]| to == node)
    }
}

impl SessionSummary {
    pub(super) fn matches(&self, search: &NameSearch) -> bool {
        let Self { list, id, node, remote_addr, state, path, query, user, note, title, user_agent, .. } = self;
        search.is_id(id)
            || search.matches_words([list, node, remote_addr, state, path, query, user, note, title, user_agent])
    }
}

/// Lists all sessions that can be kicked.
async fn sessions(source: &dyn ApiSource, in_force: &EffectiveConfig, here: &str) -> Vec<Arc<SessionSummary>> {
    let mut all = Vec::new();
    for kind in source.collections().iter().map(|collection| collection.kind).filter(|kind| kind.has_sessions()) {
        for row in rows::own(source, kind.name).await.unwrap_or_default() {
            let Ok(Some(row)) = row.whole(source, here, rows::Queries::Redacted).await else { continue };
            let Ok(mut session) = serde_json::from_value::<SessionSummary>(row) else { continue };
            session.list = kind.name.into();
            session.note = in_force.config.auth.link_note(&session.user).to_owned();
            session.title = in_force.title(&session.path);
            // A list without states has only readers.
            if session.state.is_empty() {
                session.state = "read".into();
            }
            for text in [&mut session.query, &mut session.user] {
                text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            }
            all.push(Arc::new(session));
        }
    }
    all
}

/// Truncates a list to fit into a report, keeping search matches first. Returns how many items were dropped.
pub(super) fn fit<T: Serialize>(
    items: &mut Vec<T>,
    searches: &[String],
    is_found: impl Fn(&T, &NameSearch) -> bool,
) -> usize {
    let fitting = |items: &[T]| {
        let left = |left: &mut usize, item| left.checked_sub(rows::size(item) + 1).map(|rest| *left = rest);
        items.iter().scan(CONSOLE_LIST_BYTES_MAX, left).count()
    };
    let all = items.len();
    if fitting(items) < all {
        let searches: Vec<_> = searches.iter().map(|search| NameSearch::new(search)).collect();
        items.sort_by_cached_key(|item| searches.iter().filter(|search| !is_found(item, search)).count());
        items.truncate(fitting(items));
    }
    all - items.len()
}

fn track_label(track: &TrackInfo) -> String {
    match &track.codec_props {
        Some(CodecProps::H26x { width, height, .. } | CodecProps::Av1 { width, height, .. }) => {
            format!("{} {width}×{height}", track.codec)
        }
        _ => track.codec.to_owned(),
    }
}
