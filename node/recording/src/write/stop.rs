//! Reports that a publisher is not being recorded, as a problem and as a webhook.

use std::sync::Arc;

use weft_problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_proto::id::PathName;

use super::WriteContext;

/// The stop of one publisher's recording, if it has one. The problem ends when this is dropped.
pub(super) struct StopReport {
    context: Arc<WriteContext>,
    path: PathName,
    is_stopped: bool,
}

impl StopReport {
    pub(super) const fn new(context: Arc<WriteContext>, path: PathName) -> Self {
        Self { context, path, is_stopped: false }
    }

    pub(super) fn stop(&mut self, reason: &str) {
        let Self { context, path, .. } = &self;
        let remedy = "recording resumes by itself once the cause is gone";
        let finding = ProblemFinding::new(ProblemCode::NotRecorded, SubjectKind::Path, path.as_str(), reason, remedy);
        if context.files.problems.raise(finding) {
            context.hooks.recording_stopped(path, reason);
        }
        self.is_stopped = true;
    }

    pub(super) fn resume(&mut self) {
        if self.end() {
            self.context.hooks.recording_resumed(&self.path);
        }
    }

    /// Returns whether there was a stop.
    fn end(&mut self) -> bool {
        if self.is_stopped {
            self.context.files.problems.resolve(ProblemCode::NotRecorded, self.path.as_str());
        }
        std::mem::take(&mut self.is_stopped)
    }
}

impl Drop for StopReport {
    fn drop(&mut self) {
        self.end();
    }
}
