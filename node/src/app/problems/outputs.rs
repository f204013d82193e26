//! Checks the forwards and the transcoded outputs of this node.

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::text::without_url_paths;
use weft_cluster::fitness::Task;

use super::CheckedParts;
use super::members::Members;

/// An output that keeps up with a smaller share of the frames is visibly broken.
const SPEED_MIN: f64 = 0.9;

pub(super) fn check(
    CheckedParts { cluster, forwards, services, .. }: &CheckedParts,
    members: &Members<'_>,
) -> Vec<ProblemFinding> {
    let mut findings = Vec::new();
    for (path, failures) in forwards.failures() {
        let remedy = "check the destination, and the path's `forward`";
        findings.push(ProblemFinding::new(
            ProblemCode::ForwardFailing,
            SubjectKind::Path,
            path.as_str(),
            without_url_paths(&failures.join("; ")),
            remedy,
        ));
    }

    let config = services.config.load();
    if !config.paths.has_transcoding() {
        return findings;
    }
    let transcodes_any = Task::StandIn.suits(&cluster.state().read(), members.me);
    if transcodes_any
        && config.transcoder.encoder != "none"
        && let Some(cause) = services.transcoders.problem()
    {
        let remedy = "install ffmpeg, or set `transcodeEncoder: none` on a node that should not transcode";
        findings.push(ProblemFinding::new(
            ProblemCode::TranscodeFailing,
            SubjectKind::Node,
            members.name,
            cause,
            remedy,
        ));
    }
    for (output, status) in services.transcoders.outputs() {
        if let Some(cause) = status.last_error
            && status.speed < SPEED_MIN
        {
            let path = output.original().to_string();
            let remedy = "if ffmpeg is too slow, lower `transcodeSlots` or the outputs; otherwise read the node's log";
            findings.push(ProblemFinding::new(ProblemCode::TranscodeFailing, SubjectKind::Path, path, cause, remedy));
        }
    }
    findings
}
