//! Reports what is wrong with the media that publishers and sources send to this node.

use std::time::Duration;

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_cluster::path::{InputFault, StandbyFault, VideoFault};
use weft_proto::media::Kind;
use weft_serve::session::Services;

pub(super) fn check(services: &Services) -> Vec<ProblemFinding> {
    let config = services.config.load();
    let findings = services.fabric.input_faults().into_iter().map(|(path, fault)| {
        let (code, cause, remedy) = describe(fault, config.record(&path).enabled);
        let finding = ProblemFinding::new(code, SubjectKind::Path, path.as_str(), cause, remedy);
        // This one ends with each keyframe, and so may never last for the usual delay.
        let is_recurring = fault == InputFault::Standby(StandbyFault::LongGroups);
        if is_recurring { ProblemFinding { delay: Duration::ZERO, ..finding } } else { finding }
    });
    findings.collect()
}

fn describe(fault: InputFault, is_recorded: bool) -> (ProblemCode, String, &'static str) {
    match fault {
        InputFault::VideoStalled(instead) | InputFault::VideoMissing(instead) => {
            let is_lost = is_recorded && matches!(fault, InputFault::VideoMissing(_));
            let code = if is_lost { ProblemCode::NotRecorded } else { ProblemCode::VideoStalled };
            let remedy = match instead {
                VideoFault::Nothing => "check the video input of the camera or encoder, or restart it",
                VideoFault::NoKeyframe => "set a keyframe interval of a few seconds on the camera or encoder",
                VideoFault::NoParameterSets => "make the camera or encoder repeat its headers with each keyframe",
                VideoFault::OtherCodec => "set the camera or encoder to H.264 or H.265, and restart it",
            };
            (code, format!("its publisher is connected, but {}", instead.as_str()), remedy)
        }
        InputFault::WrongClock(kind, speed) => {
            let track = if kind == Kind::Video { "video" } else { "audio" };
            let direction = if speed < 1.0 { "slow" } else { "fast" };
            let cause =
                format!("its {track} clock runs {:.1} % {direction}, so Weft rescales it", (speed - 1.0).abs() * 100.0);
            (ProblemCode::TrackRescaled, cause, "set a frame rate that the camera can deliver, or update its firmware")
        }
        InputFault::Standby(fault) => {
            let keyframes = "set a keyframe interval of a few seconds on the camera or encoder";
            let (cause, remedy) = match fault {
                StandbyFault::Stalled => ("its media has stopped", "check the standby's encoder and its network"),
                StandbyFault::NoKeyframe => ("it has sent no keyframe that Weft recognises", keyframes),
                StandbyFault::LongGroups => {
                    ("its keyframes are further apart than `groupMaxAge` or `groupMaxBytes` allow", keyframes)
                }
            };
            (ProblemCode::StandbyNotReady, format!("its standby cannot take over, because {cause}"), remedy)
        }
        InputFault::AudioDropped(payload_type) => {
            let cause = format!("its audio arrives with RTP payload type {payload_type}, which it has not declared");
            (ProblemCode::AudioDropped, cause, "choose the audio codec again in the camera's settings, and restart it")
        }
    }
}
