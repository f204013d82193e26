//! The clients of an experiment. They reconnect like real clients and record their observations.

mod camera;
pub(super) mod changes;
mod claims;
mod encoder;
mod feed;
mod viewer;

use std::sync::Arc;

use serde_json::{Value, json};

pub(super) use self::viewer::{Viewer, Visit};
use super::Result;
use super::encoder::Encoder;
use super::guardian::Undo;
use super::schedule::Seeded;
use super::schema::{Mode, Protocol, Selector, StreamSpec};
use super::select::choose;
use super::state::Run;
use super::target::retry;

pub(super) fn start(run: &Arc<Run>, seed: u64) -> Result<()> {
    crate::sys::raise_descriptor_limit();
    let (workload, mut random) = (&run.experiment.workload, Seeded::new(seed));
    if run.target.local().is_none() {
        // Never released, so the guardian removes the paths after every run.
        run.guardian
            .hold(Undo::RemovePaths { api: run.target.nodes()[0].api.base.clone(), prefix: run.prefix.clone() })?;
    }
    for stream in &workload.streams {
        start_stream(run, stream, &mut random).map_err(|error| format!("stream {}: {error}", stream.path))?;
    }
    if let Some(every) = workload.claims {
        configure(run, &format!("~^{}claim-", run.prefix), &json!({"overridePublisher": true}))?;
        claims::start(run, every.0, workload.race);
    }
    if let Some(every) = workload.changes {
        run.spawn(move |run| changes::keep_changing(run, every.0));
    }
    Ok(())
}

fn start_stream(run: &Arc<Run>, stream: &StreamSpec, random: &mut Seeded) -> Result<()> {
    let first = run.path(&stream.path);
    let paths: Vec<String> =
        std::iter::once(first.clone()).chain((1..stream.count).map(|copy| format!("{first}-{copy}"))).collect();
    let camera = stream.pulled.then(|| camera::start(run, stream)).transpose()?;
    for path in &paths {
        let mut keys = Value::from(stream.config.clone());
        if let Some(selector) = &stream.forward_to {
            keys["forward"] = json!([{"dest": start_forward_reader(run, stream, path, selector, random)?}]);
        }
        if let Some(camera) = camera {
            (keys["source"], keys["rtspTransport"]) = (format!("rtsp://{camera}/{path}").into(), "tcp".into());
            configure(run, path, &keys)?;
        } else if let Some(origin) = &stream.copy_of {
            start_copy(run, &run.path(origin), path, keys, random)?;
        } else {
            configure(run, path, &keys)?;
            start_encoders(run, stream, path, random)?;
        }
    }
    if stream.standby_on.is_some() || stream.config.get("sourceStandby") == Some(&Value::Bool(true)) {
        run.seen.lock().with_standby.push(first);
    }
    let within = run.experiment.steady_state.within.0;
    for node in retry(within, || choose(run.matching(&stream.read_on)?, (Mode::All, None), 1, random))? {
        for protocol in stream.read.clone().unwrap_or_else(|| node.urls.keys().copied().collect()) {
            for path in &paths {
                node.url(protocol, path)?;
                let viewer = Viewer::new(run, &node.name, stream, path, protocol, None);
                run.spawn(move |run| viewer.watch(run));
            }
        }
        for (name, path) in stream.read_rendition.iter().flat_map(|name| paths.iter().map(move |path| (name, path))) {
            let viewer = Viewer::new(run, &node.name, stream, path, Protocol::Rtsp, None).of_rendition(run, name);
            run.spawn(move |run| viewer.watch(run));
        }
    }
    Ok(())
}

fn start_encoders(run: &Arc<Run>, stream: &StreamSpec, path: &str, random: &mut Seeded) -> Result<()> {
    let mut start = |selector: &Selector, beside: Option<&str>| -> Result<String> {
        let mut nodes = run.matching(selector)?;
        nodes.retain(|node| Some(node.name.as_str()) != beside);
        let node = choose(nodes, (Mode::One, None), 1, random)?.remove(0);
        node.url(stream.publish, path)?;
        let encoder = Arc::new(Encoder::new(stream, path, &node.name, beside.is_some()));
        run.encoders.lock().push(encoder.clone());
        let publishing = encoder.clone();
        run.spawn(move |run| publishing.keep_publishing(run));
        // Wait for the connection, or the standby might connect first.
        retry(run.experiment.steady_state.within.0, || encoder.connection())?;
        Ok(node.name.clone())
    };
    let first = start(&stream.publish_on, None)?;
    stream.standby_on.iter().try_for_each(|selector| start(selector, Some(&first)).map(drop))
}

/// Starts a reader of the path that receives the forward of `path`, and returns the URL to forward to.
fn start_forward_reader(
    run: &Arc<Run>,
    stream: &StreamSpec,
    path: &str,
    selector: &Selector,
    random: &mut Seeded,
) -> Result<String> {
    let node = choose(run.matching(selector)?, (Mode::One, None), 1, random)?.remove(0);
    let destination = format!("{path}-forwarded");
    configure(run, &destination, &json!({}))?;
    let viewer = Viewer::new(run, &node.name, stream, &destination, Protocol::Rtsp, None).without_stamps(run);
    run.spawn(move |run| viewer.watch(run));
    Ok(node.url(Protocol::Rtsp, &destination)?.to_string())
}

/// Makes another node pull `origin` from its publisher's node, so that a fault can hit either node separately.
fn start_copy(run: &Run, origin: &str, path: &str, mut keys: Value, random: &mut Seeded) -> Result<()> {
    let from = run.node(&run.encoders_of(origin)[0].connection()?)?;
    keys["source"] = format!("{}/index.m3u8", from.url(Protocol::Hls, origin)?).into();
    configure(run, path, &keys)?;
    let others = run.target.nodes().into_iter().filter(|node| node.name != from.name).collect();
    let to = choose(others, (Mode::One, None), 1, random)?.remove(0);
    retry(run.experiment.steady_state.within.0, || {
        if from.api.path(path)?.node.is_some_and(|owner| owner != from.name) {
            return Ok(());
        }
        from.api.send("POST", "/cluster/paths/move", &json!({"path": path, "node": to.name}))?;
        Err(format!("it has not moved to {}", to.name))
    })
}

/// Adds a path and waits until all nodes have applied it. A production cluster may reject unconfigured paths.
fn configure(run: &Run, name: &str, keys: &Value) -> Result<()> {
    let nodes = run.target.nodes();
    let privileged = run.target.local().filter(|_| keys.get("forward").is_some());
    let privileged = privileged.map(|local| local.privileged_api(&nodes[0])).transpose()?;
    let api = privileged.as_ref().unwrap_or(&nodes[0].api);
    retry(run.experiment.steady_state.within.0, || {
        nodes[0].api.knows_path(name).or_else(|_| api.add_path(name, keys))?;
        nodes.iter().try_for_each(|node| node.api.knows_path(name))
    })
}
