//! Lets a system test see all that a node is told by others, except media. It has no effect in release builds.

use std::fs::File;
use std::io::Write as _;
use std::sync::LazyLock;

/// Appends a message to the file that `TEST_WEFT_MESSAGE_LOG` names.
pub(crate) fn received(message: &[u8]) {
    static LOG: LazyLock<Option<File>> = LazyLock::new(|| {
        File::options().append(true).create(true).open(std::env::var_os("TEST_WEFT_MESSAGE_LOG")?).ok()
    });
    if cfg!(debug_assertions)
        && let Some(mut log) = LOG.as_ref()
    {
        // The test checks that it finds what it expects.
        let _ = log.write_all(message);
    }
}
