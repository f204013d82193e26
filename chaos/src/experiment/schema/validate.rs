//! Checks that the types cannot express: dependencies between fields, and limits.

use std::time::Duration;

use weft_cluster::limits::FAULT_LEASE_MAX;
use weft_proto::id::PathName;

use super::{Action, ClusterSpec, Experiment, Measure, Mode, Plane, Probe, Protocol, Step, StreamSpec, Tolerance};
use crate::experiment::Result;

/// Each client needs its own thread.
const CLIENTS_MAX: usize = 1000;
const STEPS_MAX: usize = 1000;
const INTERVAL_MIN: Duration = Duration::from_millis(10);
const LATENCY_MAX: Duration = Duration::from_secs(5);

impl Experiment {
    pub(super) fn validate(&self) -> Result<()> {
        let (name, streams) = (&self.metadata.name, &self.workload.streams);
        // The name is used in file names.
        let is_plain = name.len() <= 100 && !name.contains('/') && PathName::new(name).is_ok();
        require(is_plain, "metadata.name needs 1 to 100 letters, digits, `-`, `_` or `.`")?;
        require((1..=STEPS_MAX).contains(&self.method.len()), "`method` needs 1 to 1000 steps")?;
        require((2..=7).contains(&self.cluster.nodes()), "cluster.nodes must be from 2 to 7")?;
        self.cluster.validate_sites()?;
        require(self.runs.is_none_or(|runs| (1..=10_000).contains(&runs)), "`runs` must be from 1 to 10000")?;
        let mut intervals = [self.workload.claims, self.workload.changes].into_iter().flatten();
        require(intervals.all(|every| every.0 >= INTERVAL_MIN), "`claims` and `changes` must be at least 10ms")?;
        for (index, stream) in streams.iter().enumerate() {
            stream.validate(&streams[..index]).map_err(|error| format!("stream {:?}: {error}", stream.path))?;
            let fits = stream.site.as_ref().is_none_or(|site| stream.pulled && self.cluster.sites.contains_key(site));
            require(fits, &format!("stream {:?}: `site` needs `pulled` and a name from cluster.sites", stream.path))?;
        }
        require(streams.iter().map(|stream| stream.count).sum::<usize>() <= CLIENTS_MAX, "at most 1000 streams")?;
        for (number, step) in (1..).zip(&self.method) {
            let checked = step.validate_times().and_then(|()| step.validate_parameters(self));
            checked.map_err(|error| format!("step {number} ({:?}): {error}", step.name()))?;
        }
        // A small disk is visible only to its node's process, and disappears with it.
        let needs_data =
            !self.cluster.sites.is_empty() || self.method.iter().any(|step| step.action.replaces_process());
        require(
            !(needs_data && self.has_action(Action::DiskFill)),
            "disk-fill cannot be combined with sites, or with faults that restart a node",
        )?;
        self.probes()
            .try_for_each(|probe| probe.validate(self).map_err(|error| format!("probe {:?}: {error}", probe.name())))
    }
}

impl ClusterSpec {
    fn validate_sites(&self) -> Result<()> {
        // The workload makes its changes through the first node.
        let mut free = self.names().split_off(1);
        let are_known = self.edges.iter().all(|node| free.contains(node));
        require(are_known, "cluster.edges must be nodes of the cluster other than `a`")?;
        require(self.edges.is_empty() || self.sites.is_empty(), "with cluster.sites, use a site's `edge`")?;
        for (name, site) in &self.sites {
            require(!site.nodes.is_empty(), &format!("site {name:?} needs `nodes`"))?;
            require(site.latency.0 <= LATENCY_MAX, &format!("site {name:?}: `latency` must be at most 5s"))?;
            for node in &site.nodes {
                let rule = "must be one of the cluster's nodes other than `a`, and at one site only";
                require(free.contains(node), &format!("site {name:?}: node {node:?} {rule}"))?;
                free.retain(|other| other != node);
            }
        }
        Ok(())
    }
}

impl StreamSpec {
    fn validate(&self, earlier: &[Self]) -> Result<()> {
        let find = |path: &String| earlier.iter().find(|other| other.path == *path);
        require(find(&self.path).is_none(), "the path is listed twice")?;
        if let Some(origin) = &self.copy_of {
            require(
                find(origin).is_some_and(Self::is_pushed),
                "`copyOf` must name an earlier stream with a publisher",
            )?;
            require(!self.pulled, "it cannot be both `pulled` and a `copyOf`")?;
        }
        for name in std::iter::once(&self.path).chain(&self.read_rendition) {
            PathName::new(name).map_err(|error| error.to_string())?;
        }
        require((1..=CLIENTS_MAX).contains(&self.count), "`count` must be from 1 to 1000")?;
        require((2..=240).contains(&self.fps), "`fps` must be from 2 to 240")?;
        require(self.bitrate.0 <= 100_000_000, "`bitrate` must be at most 100M")?;
        require(self.publish != Protocol::Hls, "publishing over HLS is not supported")?;
        require(self.is_pushed() || self.standby_on.is_none(), "a pulled stream cannot have a standby")
    }
}

impl Step {
    fn validate_times(&self) -> Result<()> {
        use Action::*;
        require(self.at.is_none() || self.after.is_none(), "give `at` or `after`, not both")?;
        require(self.every.is_some() == self.until.is_some(), "`every` and `until` must be used together")?;
        require(self.every.is_none_or(|every| every.0 >= INTERVAL_MIN), "`every` must be at least 10ms")?;
        let is_instant = matches!(
            self.action,
            NodeKill | NodeRestart | CertExpire | RecordingLoss | Reset | AddressChange | PublisherMove | Check
        );
        require(is_instant || self.duration.is_some(), "it needs a `duration`")?;
        let fits = !self.action.is_leased() || self.duration.is_none_or(|duration| duration.1 < FAULT_LEASE_MAX);
        require(fits, "a network or disk fault must last less than an hour; repeat it with `every`")
    }

    fn validate_parameters(&self, experiment: &Experiment) -> Result<()> {
        use Action::*;
        // Columns: field name, whether it is set, actions that require it, actions that allow it.
        let fields: [(&str, bool, &[Action], &[Action]); 11] = [
            ("delay", self.delay.is_some(), &[Delay, DiskSlow], &[Netem, Reorder]),
            ("loss", self.loss.is_some(), &[Loss], &[Netem]),
            ("duplicate", self.duplicate.is_some(), &[Duplicate], &[Netem]),
            ("corrupt", self.corrupt.is_some(), &[Corrupt], &[Netem]),
            ("reorder", self.reorder.is_some(), &[Reorder], &[Netem]),
            ("bandwidth", self.bandwidth.is_some(), &[Bandwidth, LineLimit], &[Netem]),
            ("timeOffset", self.time_offset.is_some(), &[ClockStep], &[]),
            ("load", self.load.is_some(), &[CpuStress], &[]),
            ("count", self.count.is_some(), &[ReaderStorm, PublisherFlap], &[]),
            ("protocol", self.protocol.is_some(), &[], &[ReaderStorm, SlowReader]),
            ("probes", !self.probes.is_empty(), &[Check], &[]),
        ];
        for (name, is_there, needing, allowing) in fields {
            let is_needed = needing.contains(&self.action);
            require(is_there || !is_needed, &format!("it needs `{name}`"))?;
            require(
                !is_there || is_needed || allowing.contains(&self.action),
                &format!("its action takes no `{name}`"),
            )?;
        }
        require(
            self.action != Netem || fields.iter().any(|field| field.1),
            "it needs `delay`, `loss` or another effect",
        )?;
        require(
            self.count.is_none_or(|count| (1..=CLIENTS_MAX).contains(&(count as usize))),
            "`count` must be from 1 to 1000",
        )?;
        let has_peers = self.action.is_on_network() && self.action != Bridge;
        require(self.action != LinkCut || self.target.is_some(), "it needs `target`")?;
        require(
            has_peers || (self.target.is_none() || self.action == LinkCut) && self.plane == Plane::Mesh,
            "its action takes no `target` or `plane`",
        )?;
        let peers = self.target.as_ref().and_then(|target| Some((target.mode?, target.value)));
        for (mode, value) in peers.into_iter().chain([(self.mode, self.value)]) {
            let is_counted = matches!(mode, Mode::Fixed | Mode::FixedPercent | Mode::RandomMaxPercent);
            require(!is_counted || matches!(value, Some(1..=100)), "its mode needs a `value` from 1 to 100")?;
        }
        let stream = experiment.stream(self.path.as_deref());
        require(!self.action.adds_readers() || stream.is_some(), "`path` matches no stream in the workload")?;
        let is_pushed = stream.is_some_and(StreamSpec::is_pushed);
        require(!self.action.is_on_publisher() || is_pushed, "`path` matches no stream that the workload publishes")
    }
}

impl Probe {
    fn validate(&self, Experiment { workload, method, .. }: &Experiment) -> Result<()> {
        use Measure::*;
        let is_reversed = matches!(self.tolerance, Tolerance::Between([least, most]) if least > most);
        require(!is_reversed, "write the tolerance as [least, most]")?;
        let is_metric = matches!(self.probe, Metric | MetricIncrease);
        require(
            is_metric == self.metric.is_some(),
            "`metric` is required for the metric and metric-increase probes, and not allowed for others",
        )?;
        let is_known = self.path.as_ref().is_none_or(|path| workload.streams.iter().any(|stream| stream.path == *path));
        require(is_known, "`path` matches no stream in the workload")?;
        match self.probe {
            RecoveryTime => require(method.iter().any(|step| step.action.is_fault()), "it needs a step with a fault"),
            CamerasMisplaced => {
                require(workload.streams.iter().any(|stream| stream.site.is_some()), "it needs a stream with a `site`")
            }
            measure if measure.needs_playback() => {
                require(workload.streams.iter().any(StreamSpec::is_recorded), "it needs a stream with `record: true`")
            }
            ClaimGap | ClaimP50 | ClaimP99 | ClaimsOutOfOrder => {
                require(workload.claims.is_some(), "it needs workload.claims")
            }
            ChangesAcknowledged | ChangesLost => require(workload.changes.is_some(), "it needs workload.changes"),
            _ => Ok(()),
        }
    }
}

fn require(holds: bool, otherwise: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
