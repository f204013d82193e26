//! The one way to keep state in the data folder, and the one policy for its failures.
//!
//! [`files`] is the table of entries. A [`StateFile`] reads and writes one of them. Its [`DataFolder`] remembers the
//! failures for the list of problems, so callers need no policy of their own.
//!
//! | The file | At the start | Later writes |
//! |---|---|---|
//! | is absent | There is no such state | Create it |
//! | cannot be read, and is vital | The node refuses to start | |
//! | cannot be read, and is not | A problem, until a restart | Leave it alone |
//! | is damaged | A problem, unless the caller refuses to start | Replace it, which ends the problem |

mod file;
mod folder;
#[cfg(test)]
mod tests;

pub use weft_cluster::state_files as files;

pub use self::file::{StateContent, StateFile};
pub use self::folder::{DataFolder, StateFault};
