//! The hooks of recorded files, and the events that start clips. They run on the node that writes the file. Completing a file stops no command.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use weft_config::hooks::HookKind;
use weft_config::webhooks::{CAMERA_EVENT, RECORD_RESUME, RECORD_STOP};
use weft_proto::id::PathName;

use super::subject::{HookSegment, HookSubject};
use super::{HookClient, Hooks};

const KIND: HookKind = HookKind::RecordSegment;

impl Hooks {
    /// Reports that a file's header and first part have been written.
    pub fn segment_created(&self, path: &PathName, file: &str) {
        self.report_segment(path, HookSegment { file: file.to_owned(), duration: None });
    }

    /// Reports that a file has been closed.
    pub fn segment_completed(&self, path: &PathName, file: &str, duration: Duration) {
        self.report_segment(path, HookSegment { file: file.to_owned(), duration: Some(duration) });
    }

    /// Reports that a path's publisher cannot be recorded.
    pub fn recording_stopped(&self, path: &PathName, reason: &str) {
        self.webhooks.send_data(RECORD_STOP, 0, || json!({"path": path.as_str(), "reason": reason}));
    }

    /// Reports that a stopped recording is written again.
    pub fn recording_resumed(&self, path: &PathName) {
        self.webhooks.send_data(RECORD_RESUME, 0, || json!({"path": path.as_str()}));
    }

    /// Reports something that a camera has detected.
    pub fn camera_event(&self, data: &serde_json::Value) {
        self.webhooks.send_data(CAMERA_EVENT, 0, || data.clone());
    }

    fn report_segment(&self, path: &PathName, segment: HookSegment) {
        let (config, end) = (self.config.load(), KIND.end().filter(|_| segment.duration.is_some()));
        let mut subject = HookSubject::new(KIND, Some(path.clone()), HookClient::default());
        subject.segment = Some(segment);
        subject.match_groups(&config);
        let hook = subject.hook(&config).cloned().unwrap_or_default();
        let (name, command) = end.map_or((KIND.start(), hook.command), |name| (name, hook.end_command));
        self.webhooks.send(name.event, subject.kind, || subject.to_json());
        self.runner.run_once(&Arc::new(subject), name.key, &command);
    }
}
