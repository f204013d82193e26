//! The series of the process and its services: memory, authentication, hooks and recording.

use std::path::Path;
use std::time::UNIX_EPOCH;

use weft_base::sys::resources;
use weft_base::sys::usage::ProcessUsage;
use weft_serve::auth::AuthManager;
use weft_serve::hooks::Hooks;
use weft_serve::io::telemetry::{heap, panics};

use super::MetricSources;
use super::page::MetricsPage;

pub(super) fn write(page: &mut MetricsPage, sources: &MetricSources) {
    let started = sources.started.duration_since(UNIX_EPOCH).unwrap_or_default();
    page.gauge("process_start_time_seconds", "When the node began to serve, since 1970.").value(started.as_secs());
    if let Some(usage) = ProcessUsage::read() {
        write_usage(page, &usage);
    }
    if let Some(bytes) = heap::live_bytes() {
        page.gauge("weft_heap_bytes", "Memory that is allocated and not freed.").value(bytes);
    }
    page.counter("weft_panics_total", "Bugs that ended a session or an actor.").value(panics::count());
    let budget = sources.services.fabric.budget();
    page.gauge("weft_media_memory_bytes", "Media held in memory.").value(budget.held());
    page.gauge("weft_media_memory_limit_bytes", "Above this, old media is dropped early.").value(budget.max());
    page.counter("weft_spans_dropped_total", "Spans lost to limits or to a failing collector.")
        .value(weft_cluster::trace::dropped());
    write_auth(page, &sources.auth);
    write_hooks(page, &sources.services.hooks);
    page.encode(&sources.recording.metrics());
    disk_figures(sources).into_iter().for_each(|(name, help, value)| page.gauge(name, help).value(value));
}

/// The name, the help text and the value of each gauge about disks.
pub(super) fn disk_figures(sources: &MetricSources) -> Vec<(&'static str, &'static str, u64)> {
    let free_bytes = |folder: &Path| resources::volume(folder).ok().map(|volume| volume.free_bytes);
    // Recorders measure their own disks, so that a hung network mount cannot block a scrape.
    let (least_free, stopped) = sources.recording.disk_status();
    let data_free = sources.services.data_folder.path().and_then(free_bytes);
    let record_free = least_free.or_else(|| free_bytes(Path::new(".")));
    let all = [
        ("weft_data_free_bytes", "Free space on the disk of the data folder.", data_free),
        ("weft_record_free_bytes", "Free space on the fullest disk that is being recorded to.", record_free),
        ("weft_record_stopped_paths", "Paths whose recording has stopped at recordMinFree.", Some(stopped as u64)),
    ];
    all.into_iter().filter_map(|(name, help, value)| Some((name, help, value?))).collect()
}

fn write_usage(page: &mut MetricsPage, usage: &ProcessUsage) {
    page.counter("process_cpu_seconds_total", "User and system time.").value(usage.cpu_seconds);
    page.gauge("process_resident_memory_bytes", "Memory in RAM.").value(usage.resident_bytes);
    page.gauge("process_virtual_memory_bytes", "Address space.").value(usage.virtual_bytes);
    page.gauge("process_threads", "Threads.").value(usage.threads);
    if let Some((open, max)) = usage.descriptors.zip(usage.descriptors_max) {
        page.gauge("process_open_fds", "Open file descriptors.").value(open);
        page.gauge("process_max_fds", "Limit of file descriptors.").value(max);
    }
}

fn write_auth(page: &mut MetricsPage, auth: &AuthManager) {
    let counters = auth.counters();
    let results = [
        ("accepted", counters.accepted),
        ("failed", counters.failed),
        ("throttled", counters.throttled),
        ("busy", counters.busy),
        ("unavailable", counters.unavailable),
    ];
    page.counter("weft_auth_checks_total", "Checks of credentials.").by("result", results);
    page.gauge("weft_auth_waiting", "Clients that wait for a decision.").value(counters.waiting);
    page.encode(&auth.durations().gather());
}

fn write_hooks(page: &mut MetricsPage, hooks: &Hooks) {
    let commands = hooks.command_status();
    let count = |field: &str| commands[field].as_u64().unwrap_or(0);
    page.gauge("weft_hook_commands_running", "Commands that run.").value(count("running"));
    page.counter("weft_hook_commands_total", "Commands of hooks.")
        .by("event", ["started", "failed", "dropped"].map(|event| (event, count(event))));
    // Summed, because a URL may be a secret. The API lists each endpoint.
    let webhooks = hooks.webhook_status();
    let sum = |field: &str| webhooks.iter().filter_map(|(_, status)| status[field].as_u64()).sum::<u64>();
    page.gauge("weft_webhooks_pending", "Events that wait for delivery.").value(sum("pending"));
    page.counter("weft_webhook_retries_total", "Deliveries that were tried again.").value(sum("retries"));
    page.counter("weft_webhooks_total", "Events for webhooks.")
        .by("result", ["delivered", "failed", "dropped"].map(|result| (result, sum(result))));
}
