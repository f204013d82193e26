//! Runs this node's transcoders, reports its slots, and hands over the outputs that another node would run better.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{debug, info};
use weft_cluster::membership::LOAD_INTERVAL;
use weft_cluster::task::spawn_local;
use weft_media::transcode::Transcoders;

use super::SourceMoves;
use crate::app::cluster_api::label;

/// How soon a change of the slots is reported.
const REPORT_POLL: Duration = Duration::from_millis(100);

/// The pause between two looks at the outputs. A node moves one at a time, and waits longer to see the effect.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const MOVE_PAUSE: Duration = Duration::from_secs(5);

/// Starts the tasks on this thread. The transcoders get a thread of their own, once a path has `transcode`.
pub(in crate::app) fn start(transcoders: Arc<Transcoders>, moves: Arc<SourceMoves>) {
    spawn_local(async move {
        while transcoders.report().is_none() {
            sleep(REPORT_POLL * 2).await;
        }
        let own = transcoders.clone();
        actix_rt::Arbiter::new().spawn_fn(move || drop(spawn_local(own.run())));
        tokio::join!(report(&transcoders, &moves), hand_over(&transcoders, &moves));
    });
}

async fn report(transcoders: &Transcoders, moves: &SourceMoves) {
    let (mut last, mut due, mut round) = (None, Instant::now(), 0_u32);
    loop {
        let report = transcoders.report();
        let has_changed = std::mem::replace(&mut last, report) != report;
        if let Some(report) = report
            && (has_changed || Instant::now() >= due)
        {
            moves.cluster.report_transcoding(report, (!has_changed).then_some(round)).await;
            (due, round) = (Instant::now() + LOAD_INTERVAL, round.wrapping_add(1));
        }
        sleep(REPORT_POLL).await;
    }
}

async fn hand_over(transcoders: &Transcoders, moves: &Arc<SourceMoves>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let mut outputs = transcoders.struggling();
        outputs.retain(|(path, _)| moves.owns(path));
        outputs.sort_by_key(|(_, is_struggling)| !is_struggling);
        let target =
            |(path, is_struggling)| Some((moves.cluster.better_transcoder(&path, is_struggling)?, path, is_struggling));
        let Some((node, path, is_struggling)) = outputs.into_iter().find_map(target) else { continue };
        let (to, epoch) = {
            let state = moves.cluster.state().read();
            (label(&state, node), state.paths().get(&path).map_or(0, |record| record.epoch.0))
        };
        match moves.move_to(node, &path, epoch).await {
            Ok(()) if is_struggling => info!(%path, to, "transcoder moved, because it does not keep up here"),
            Ok(()) => info!(%path, to, "transcoder moved to a node with more free slots"),
            Err(error) => debug!(%path, to, "cannot move the transcoder: {error}"),
        }
        sleep(MOVE_PAUSE).await;
    }
}
