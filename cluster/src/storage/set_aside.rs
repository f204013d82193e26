//! Moves a cluster's files into a subfolder, so that the data folder can enter another cluster.

use std::path::PathBuf;
use std::{fs, io};

use tokio::sync::oneshot;

use super::{Job, NodeState, Storage, gone, remove_if_present};
use crate::state_files::{LOG, NODE, StateEntry};
use crate::sys;

impl Storage {
    /// Moves the log and `files` into a new subfolder, which it returns, and continues with the state `next`. The subfolder
    /// is a data folder of the former cluster. Raft must not be running.
    ///
    /// Nothing changes before the copy is complete. The log goes last, so an interrupted call is noticed and repeated.
    pub(crate) async fn set_aside(&self, files: &[StateEntry], next: &NodeState) -> io::Result<PathBuf> {
        let mut names = (1..).map(|number: u64| PathBuf::from(format!("former-cluster-{number}")));
        let name = names.find(|name| !self.folder.join(name).exists()).unwrap_or_default();
        let aside = self.folder.join(&name);
        sys::create_private_folder(&aside)?;
        self.run_job(|done| Job::CopyLog(aside.join(LOG), done)).await?;
        for file in files.iter().chain([&NODE]).filter(|file| self.folder.join(file).exists()) {
            self.replace(name.join(file), fs::read(self.folder.join(file))?).await.map_err(gone)??;
        }

        self.remember(next).await?;
        for file in files {
            remove_if_present(&self.folder.join(file))?;
        }
        self.run_job(Job::EraseLog).await?;
        Ok(aside)
    }

    async fn run_job(&self, job: impl FnOnce(oneshot::Sender<io::Result<()>>) -> Job) -> io::Result<()> {
        let (done, result) = oneshot::channel();
        self.jobs.send(job(done)).map_err(gone)?;
        result.await.map_err(gone)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::NodeId;
    use crate::raft::{Disk as _, Write};
    use crate::state_files::{JOIN_KEY, KEY};

    #[tokio::test]
    async fn former_cluster_stays_usable() {
        let folder = tempfile::tempdir().unwrap();
        let storage = Storage::start(folder.path()).unwrap();
        let before = storage.begin(NodeId(1), 0).await.unwrap();
        storage.write(Write::Vote(vec![7]), Box::new(drop));
        fs::write(folder.path().join(KEY), "secret").unwrap();
        let next = NodeState { id: NodeId(2), ..before.clone() };
        let aside = storage.set_aside(&[KEY, JOIN_KEY], &next).await.unwrap();

        assert!(!storage.has_log().unwrap() && !storage.has_had_log() && !folder.path().join(KEY).exists());
        assert_eq!(storage.recall().unwrap(), next);
        assert_ne!(storage.set_aside(&[], &next).await.unwrap(), aside);
        let former = Storage::start(&aside).unwrap();
        assert_eq!((former.recall().unwrap(), former.load().unwrap().vote), (before, Some(vec![7])));
        assert_eq!(fs::read(aside.join(KEY)).unwrap(), b"secret");
    }
}
