//! Runs this node's transcoders, reports its slots, and hands over the outputs that another node would run better.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::info;
use weft_cluster::membership::{Cluster, LOAD_INTERVAL, MoveReason, Mover};
use weft_cluster::ownership::PathRecord;
use weft_cluster::task::spawn_local;
use weft_media::transcode::Transcoders;

/// How soon a change of the slots is reported.
const REPORT_POLL: Duration = Duration::from_millis(100);

/// The pause between two looks at the outputs. A node moves one at a time, and waits longer to see the effect.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const MOVE_PAUSE: Duration = Duration::from_secs(5);

/// Starts the tasks on this thread. The transcoders get a thread of their own, once a path has `transcode`.
pub(super) fn start(transcoders: Arc<Transcoders>, cluster: Cluster, mover: Arc<Mover>) {
    spawn_local(async move {
        while transcoders.report().is_none() {
            sleep(REPORT_POLL * 2).await;
        }
        let own = transcoders.clone();
        actix_rt::Arbiter::new().spawn_fn(move || drop(spawn_local(own.run())));
        tokio::join!(report(&transcoders, &cluster), hand_over(&transcoders, &cluster, &mover));
    });
}

async fn report(transcoders: &Transcoders, cluster: &Cluster) {
    let (mut last, mut due, mut round) = (None, Instant::now(), 0_u32);
    loop {
        let report = transcoders.report();
        let has_changed = std::mem::replace(&mut last, report) != report;
        if let Some(report) = report
            && (has_changed || Instant::now() >= due)
        {
            cluster.report_transcoding(report, (!has_changed).then_some(round)).await;
            (due, round) = (Instant::now() + LOAD_INTERVAL, round.wrapping_add(1));
        }
        sleep(REPORT_POLL).await;
    }
}

async fn hand_over(transcoders: &Transcoders, cluster: &Cluster, mover: &Mover) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let mut outputs = transcoders.struggling();
        outputs.sort_by_key(|(_, is_struggling)| !is_struggling);
        let step = outputs.into_iter().find_map(|(path, is_struggling)| {
            let is_own = |record: &&PathRecord| record.owner_node() == Some(cluster.id());
            let epoch = cluster.state().read().paths().get(&path).filter(is_own)?.epoch;
            Some((cluster.better_transcoder(&path, is_struggling)?, path, epoch, is_struggling))
        });
        let Some((node, path, epoch, is_struggling)) = step else { continue };
        if mover.request(&path, Some(epoch), node, MoveReason::Balance).await.is_ok() && is_struggling {
            info!(%path, "transcoder moved, because it does not keep up here");
        }
        sleep(MOVE_PAUSE).await;
    }
}
