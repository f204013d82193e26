//! The series of paths.

use weft_cluster::PathSample;
use weft_cluster::ownership::{OwnedBy, OwnershipClient as _};
use weft_config::policy::unplaceable;
use weft_media::convert::{ConversionStatus, Conversions};
use weft_media::rendition::Renditions;
use weft_media::transcode::Transcoders;
use weft_proto::id::{PathName, original_name};

use super::MetricSources;
use super::filter::{ItemFilter, ScrapeFilter};
use super::page::{LabelSet, MetricsPage};

pub(super) async fn write(page: &mut MetricsPage, sources: &MetricSources, filter: &ScrapeFilter) {
    let live = sources.services.fabric.samples();
    if let Some(wanted) = filter.of("paths") {
        // Only its owner reports a path. A `notReady` from here would raise false alerts.
        let is_idle = |name: &&PathName| {
            live.binary_search_by(|(other, _)| other.cmp(name)).is_err()
                && sources.cluster.standing(name).owner != OwnedBy::Other
        };
        let (configured, unused) = (sources.configured.named(), PathSample::default());
        let idle = configured.iter().filter(is_idle).map(|name| (name.as_str(), &unused));
        let all = live.iter().map(|(name, path)| (name.as_str(), path)).chain(idle);
        let paths: Vec<_> = all.filter(|(name, _)| wanted.matches(name)).collect();
        if wanted == ItemFilter::All || !paths.is_empty() {
            // Hidden paths keep only their counters, without which the node's traffic would not add up.
            let listed: Vec<_> = paths.iter().copied().filter(|(name, _)| original_name(name) == *name).collect();
            page.gauge("paths", "1 for each path on this node.").each_or_zero(&labelled(&listed), |_| 1).await;
            write_counters(page, &paths).await;
            write_readers(page, &listed);
        }
    }
    if filter.wants_own() {
        write_totals(page, &live);
        write_conversions(page, &sources.services.conversions);
        write_renditions(page, &sources.services.renditions);
        write_transcoders(page, &sources.services.transcoders);
        let failing = sources.pulled.failing();
        page.gauge("weft_source_failing", "1 for each source that this node tries to pull and cannot.")
            .by("name", failing.iter().map(|name| (name.as_str(), 1)));
        let events = sources.pulled.all_events();
        page.gauge("weft_camera_events_failing", "For each path that follows its camera's events, 1 if they are down.")
            .by("name", events.iter().map(|(name, events)| (name.as_str(), u64::from(events.state.is_down()))));
        let config = sources.services.config.load();
        let entries = unplaceable(&config, &sources.cluster.state().read(), None).len();
        page.gauge("weft_paths_unplaceable", "Entries of paths whose sourceZone and sourceNodes match no member.")
            .value(entries);
    }
}

fn labelled<'a>(paths: &[(&str, &'a PathSample)]) -> Vec<(LabelSet, &'a PathSample)> {
    paths.iter().map(|&(name, path)| (LabelSet::new([("name", name), ("state", state(path))]), path)).collect()
}

async fn write_counters(page: &mut MetricsPage, paths: &[(&str, &PathSample)]) {
    let paths = labelled(paths);
    for name in ["paths_inbound_bytes", "paths_bytes_received"] {
        page.counter(name, "Bytes of media received.").each_or_zero(&paths, |path| path.inbound_bytes).await;
    }
    for name in ["paths_outbound_bytes", "paths_bytes_sent"] {
        page.counter(name, "Bytes sent to readers.").each_or_zero(&paths, |path| path.outbound_bytes).await;
    }
    page.counter("paths_inbound_frames_in_error", "Frames lost or damaged on the way in.")
        .each_or_zero(&paths, |path| path.inbound_units_in_error)
        .await;
}

fn write_readers(page: &mut MetricsPage, paths: &[(&str, &PathSample)]) {
    let mut family = page.gauge("paths_readers", "Readers on this node.");
    if paths.is_empty() {
        return family.value(0);
    }
    for &(name, path) in paths {
        let readers = if path.readers.is_empty() { &[("", 0)] } else { path.readers.as_slice() };
        for &(kind, count) in readers {
            family.series(&LabelSet::new([("name", name), ("readerType", kind), ("state", state(path))]), count);
        }
    }
}

fn write_totals(page: &mut MetricsPage, live: &[(PathName, PathSample)]) {
    let sum = |count: fn(&PathSample) -> usize| live.iter().map(|(_, path)| count(path)).sum::<usize>();
    let relays = [("in", sum(|path| path.is_relayed.into())), ("out", sum(|path| path.relays))];
    page.gauge("weft_relays", "Copies of paths from and to other nodes.").by("direction", relays);
    let relayed = live.iter().filter(|(_, path)| path.is_relayed).map(|(name, _)| (name.as_str(), 1));
    page.gauge("weft_path_relayed", "1 for each path that comes from another node.").by("name", relayed);
    page.gauge("weft_standbys", "Publishers that wait to take over.").value(sum(|path| path.standbys));
}

fn write_conversions(page: &mut MetricsPage, conversions: &Conversions) {
    let all = conversions.status();
    let mut write = |name, help, value: fn(&ConversionStatus) -> usize| {
        let mut family = page.gauge(name, help);
        for ((path, target), status) in &all {
            family.series(&LabelSet::new([("codec", target.label()), ("name", path.as_str())]), value(status));
        }
    };
    write("weft_audio_conversions", "1 for each path and codec that this node converts audio to.", |it| {
        it.is_running.into()
    });
    write("weft_audio_conversion_readers", "Readers that get converted audio from this node.", |it| it.readers);
    page.counter("weft_audio_conversion_errors_total", "Audio frames that could not be converted and became silence.")
        .value(conversions.damaged_frames());
}

fn write_renditions(page: &mut MetricsPage, renditions: &Renditions) {
    page.counter("weft_rendition_switches_total", "Times that a reader changed to another rendition.")
        .value(renditions.switches());
    let mut family = page.gauge("weft_rendition_readers", "Readers of each rendition on this node.");
    for ((path, rendition), count) in renditions.reader_counts() {
        family.series(&LabelSet::new([("name", path.as_str()), ("rendition", &rendition)]), count);
    }
}

fn write_transcoders(page: &mut MetricsPage, transcoders: &Transcoders) {
    let (failures, skipped_frames) = transcoders.totals();
    page.counter("weft_transcoder_failures_total", "Times that a transcoded output failed.").value(failures);
    page.counter("weft_transcoder_skipped_frames_total", "Frames that ffmpeg was too slow for.").value(skipped_frames);
    let slots =
        page.gauge("weft_transcoder_slots", "Outputs that this node can transcode at once, if a path has transcode.");
    if let Some(report) = transcoders.report() {
        slots.value(report.slots);
    }
    let mut speed =
        page.gauge("weft_transcoder_speed", "The share of frames that each output on this node keeps up with.");
    for (path, status) in transcoders.outputs() {
        if let Some((original, output)) = path.split_transcoded() {
            speed.series(&LabelSet::new([("name", original.as_str()), ("rendition", output)]), status.speed);
        }
    }
}

const fn state(path: &PathSample) -> &'static str {
    if path.is_ready { "ready" } else { "notReady" }
}
