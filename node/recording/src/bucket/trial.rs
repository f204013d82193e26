//! Tries a storage that is not configured yet, without marking or registering it.

use std::io;
use std::sync::Arc;

use tokio::time::timeout;
use weft_cluster::task::spawn_blocking;
use weft_config::upload::UploadTarget;

use super::Buckets;
use super::client::{SHORT_TIMEOUT, describe};
use super::connect::connect;
use super::store::Store as _;

const TRIAL_KEY: &str = "weft-trial.txt";
const CONTENT: &[u8] = b"Weft has tested this storage. You can delete this file.\n";

impl Buckets {
    /// Lists the storage, and writes and deletes a small file. Returns the cause of a failure.
    pub(crate) async fn try_out(&self, target: UploadTarget) -> Result<(), String> {
        let trial = async move {
            let store = spawn_blocking(move || connect(&target, Arc::default(), true)).await??;
            store.list(TRIAL_KEY.to_owned()).await?;
            store.put(TRIAL_KEY, CONTENT.len() as u64, CONTENT.to_vec().into()).await?;
            // A storage may forbid deletions on purpose.
            let _ = store.delete(TRIAL_KEY).await;
            io::Result::Ok(())
        };
        let bounded = async { timeout(SHORT_TIMEOUT, trial).await? };
        let outcome: io::Result<()> = async { self.shared.thread.handle()?.spawn(bounded).await? }.await;
        outcome.map_err(|error| describe(&error))
    }
}
