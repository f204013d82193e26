//! Checks the sources that this node should pull, and their cameras' events.

use std::time::Duration;

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::text::without_url_paths;
use weft_cluster::ownership::{MemberState, PublisherKind};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_serve::camera::{CameraEventState, CameraEvents};

use super::CheckedParts;

/// Within `readTimeout` and this margin, an attempt delivers media or fails.
const ATTEMPT_MARGIN: Duration = Duration::from_secs(5);

pub(super) fn check(parts: &CheckedParts, has_quorum: bool) -> Vec<ProblemFinding> {
    let CheckedParts { cluster, sources, services, .. } = parts;
    let config = services.config.load();
    let mut findings = Vec::new();

    // Other nodes try a failing source for a moment. Its owner reports it.
    let is_reported_here = |path: &PathName| {
        let owner = cluster.state().read().paths().get(path).and_then(|record| record.owner_node());
        owner.is_none_or(|owner| owner == cluster.id())
    };
    for path in sources.failing() {
        if is_reported_here(&path)
            && let Some(failure) = sources.failure(&path)
        {
            findings.push(failing(&config, &path, &failure.reason));
        }
    }

    for (path, reason, url) in sources.failed_starts() {
        if is_reported_here(&path) && services.fabric.permitted_source(&path).is_some_and(|source| source.url == url) {
            findings.push(failing(&config, &path, &reason));
        }
    }

    // Of two findings for a path the first counts, so this one bridges the moments in which the source runs.
    for (path, reason) in sources.unsteady() {
        findings.push(failing(&config, &path, &format!("it keeps breaking: {reason}")));
    }

    let is_draining =
        cluster.state().read().members().get(cluster.id()).is_some_and(|me| me.state == MemberState::Draining);
    for path in pulled_paths(parts) {
        if services.fabric.is_online_here(&path) || sources.failure(&path).is_some() {
            continue;
        }
        let Some(source) = config.path(&path).and_then(|(_, found)| found.pulled()) else { continue };
        if source.exclusive && !has_quorum {
            let finding = failing(&config, &path, "it has `sourceExclusive`, and its node has no quorum");
            findings.push(ProblemFinding { remedy: "restore the quorum".to_owned(), ..finding });
        } else if is_draining && source.on_demand.is_none() {
            let remedy = "end the drain with `weft cluster undrain`, or let another node pull it".to_owned();
            findings.push(ProblemFinding {
                remedy,
                ..failing(&config, &path, "its node was drained, and no other has taken it")
            });
        } else if let Some(unreachable) = sources.unreachable(&path) {
            findings.push(failing(&config, &path, &unreachable.reason));
        } else if source.on_demand.is_none() {
            let cause = "it is assigned to this node, but has neither delivered media nor failed";
            let remedy = "look for the path in the node's log, and try its URL with `weft inspect`";
            let finding =
                ProblemFinding::new(ProblemCode::SourceNotStarted, SubjectKind::Path, subject(&path), cause, remedy);
            findings.push(ProblemFinding { delay: config.read_timeout + ATTEMPT_MARGIN, ..finding });
        }
    }

    findings.extend(sources.all_events().into_iter().filter_map(|(path, status)| events(&config, &path, &status)));
    findings
}

/// The paths whose source the cluster has given to this node.
fn pulled_paths(CheckedParts { cluster, .. }: &CheckedParts) -> Vec<PathName> {
    let state = cluster.state().read();
    let owned = state.paths().owned_by(cluster.id());
    let pulled = owned.filter(|(_, record)| record.owner.is_some_and(|owner| owner.kind == PublisherKind::Pulled));
    pulled.map(|(path, _)| path.clone()).collect()
}

fn failing(config: &Config, path: &PathName, reason: &str) -> ProblemFinding {
    // Servers echo the URL, whose path may hold a password.
    let reason = without_url_paths(reason);
    let remedy = "check the camera or server, and the path's `source`";
    if !path.is_companion() && config.record(path).enabled {
        let cause = format!("its source fails: {reason}");
        return ProblemFinding::new(ProblemCode::NotRecorded, SubjectKind::Path, path.as_str(), cause, remedy);
    }
    ProblemFinding::new(ProblemCode::SourceFailing, SubjectKind::Path, subject(path), reason, remedy)
}

/// Users know a camera's further profiles by the name of its path.
fn subject(path: &PathName) -> String {
    path.original().to_string()
}

fn events(config: &Config, path: &PathName, status: &CameraEvents) -> Option<ProblemFinding> {
    let record = config.record(path);
    let needs_clips = !record.enabled && !record.pre_roll.is_zero();
    let error = without_url_paths(status.error.as_ref()?);
    let mut cause = match status.state {
        CameraEventState::Unsupported if needs_clips => error,
        // Many cameras have no event service, and nothing depends on it.
        CameraEventState::Unsupported => return None,
        _ => format!("subscribing fails: {error}"),
    };
    if status.recording_fallback {
        cause += ", so the path is recorded all the time";
    } else if needs_clips {
        cause += ", so motion starts no clips";
    }
    let remedy = "check the camera's settings and its user's rights; set `onvifEventAddress` if it can only push its \
                  events, or `onvifEvents: []` to do without them";
    Some(ProblemFinding::new(ProblemCode::CameraEventsFailing, SubjectKind::Path, path.as_str(), cause, remedy))
}
