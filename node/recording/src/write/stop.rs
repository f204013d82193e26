//! Reports that a publisher is not being recorded, as a problem and as a webhook.

use std::sync::Arc;

use weft_proto::id::PathName;

use super::WriteContext;
use crate::problems::ProblemKind;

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
        if context.files.problems.report(
            ProblemKind::Stopped,
            path.as_str(),
            format!("{path} is not being recorded: {reason}"),
        ) {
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
            self.context.files.problems.resolve(ProblemKind::Stopped, self.path.as_str());
        }
        std::mem::take(&mut self.is_stopped)
    }
}

impl Drop for StopReport {
    fn drop(&mut self) {
        self.end();
    }
}
