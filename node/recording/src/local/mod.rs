//! The segments on this node's disks.
//!
//! | File | Job |
//! |---|---|
//! | `index`, `search` | Find segments by their names, for one template and for the configuration |
//! | `lists` | Lists them in pages |
//! | `protection` | Marks that keep segments from being deleted |
//! | `ledger` | The files that are finished, being uploaded, or safe in the second storage |
//! | `segment` | Describes a file as the second storage would know it |
//! | `holder` | Serves the archive and other nodes |

mod holder;
mod index;
mod ledger;
mod lists;
mod protection;
mod search;
mod segment;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use weft_config::Config;
use weft_proto::recording::FileTemplate;

pub(crate) use self::holder::LocalHolder;
pub(crate) use self::index::FileChange;
use self::index::SegmentIndex;
pub(crate) use self::ledger::Safety;
use self::ledger::UploadLedger;
pub(crate) use self::protection::is_protected;
pub(crate) use self::search::template_of;
pub(crate) use self::segment::LocalSegment;

/// What this node knows about its own files. Its methods block.
pub(crate) struct LocalFiles {
    pub(crate) config: Arc<ArcSwap<Config>>,
    pub(crate) index: SegmentIndex,
    pub(crate) ledger: UploadLedger,
    /// The names of the files that are being written.
    pub(crate) open: Mutex<BTreeSet<String>>,
}

impl LocalFiles {
    pub(crate) fn new(config: Arc<ArcSwap<Config>>) -> Self {
        Self { config, index: SegmentIndex::default(), ledger: UploadLedger::default(), open: Mutex::default() }
    }

    pub(crate) fn is_open(&self, file: &str) -> bool {
        self.open.lock().contains(file)
    }

    /// Deletes a segment and any folders below the template's root that become empty.
    pub(crate) fn remove(&self, template: &FileTemplate, file: &str) -> io::Result<()> {
        self.index.change(template, file, FileChange::Remove, || fs::remove_file(file))?;
        let root = template.root(None).folder;
        let mut folders =
            Path::new(file).ancestors().skip(1).take_while(|folder| folder.as_os_str().len() > root.len());
        // Stops at the first folder that is not empty.
        let _ = folders.try_for_each(fs::remove_dir);
        Ok(())
    }
}
