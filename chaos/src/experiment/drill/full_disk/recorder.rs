//! The node with the full disk: starts it, carries out the steps, and reads its settings and footage.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::archive::{self, SegmentFile, USABLE_BYTES};
use super::step::{DiskSetup, DiskStep, FIRST_RETENTION_DAYS, LAYOUTS, NAMES, WORKING_STORAGE};
use crate::experiment::Result;
use crate::experiment::drill::cameras::Cameras;
use crate::experiment::drill::footage::{Frames, frames_in};
use crate::experiment::drill::gaps::GapList;
use crate::experiment::drill::machines::{CLIENT_TIMEOUT, DISK_PAUSE, Listener, Machines};
use crate::experiment::drill::site::{DrillOptions, items};
use crate::experiment::target::retry;
use crate::sys::process::Signal;

const NODE: &str = "a";
const DISK: &str = "a/disk";

/// Three such cameras fill the disk in under two minutes, and need space every five seconds.
const BITRATE: u64 = 64_000;

/// Protection skips this many of the oldest segments, which may be deleted while the request is on its way.
const PROTECTION_SKIP: usize = 12;

pub(super) struct FullRecorder<'a> {
    pub(super) options: &'a DrillOptions,
    pub(super) machines: Machines,
    pub(super) cameras: Arc<Cameras>,
    pub(super) disk: PathBuf,
    pub(super) protected: BTreeSet<SegmentFile>,
}

impl<'a> FullRecorder<'a> {
    /// Prepares the disk and the node's file.
    pub(super) fn new(options: &'a DrillOptions, setup: &DiskSetup) -> Result<Self> {
        let cameras = Cameras::start(0).map_err(|error| format!("cannot start the cameras: {error}"))?;
        let mut machines = Machines::new()?;
        machines.transcript.push(format!("weft-chaos drill --cameras {} &", cameras.address.port()));
        machines.create_folder(WORKING_STORAGE)?;
        let disk = machines.mount_disk(DISK, 2 * USABLE_BYTES)?;
        machines.change_files(archive::fill_commands(DISK), |_| archive::fill(&disk))?;

        let mut keys = machines.node_keys(NODE, "standalone");
        let permissions = ["api", "playback"].map(|action| json!({"action": action}));
        keys["authInternalUsers"] = json!([{"user": "admin", "pass": machines.password, "permissions": permissions}]);
        keys["pathDefaults"] = json!({
            "rtspTransport": "tcp",
            "record": true,
            "recordPath": LAYOUTS[0],
            "recordSegmentDuration": "3s",
            "recordDeleteAfter": format!("{FIRST_RETENTION_DAYS}d"),
            "recordMinFree": "50%",
        });
        for (path, camera) in &setup.cameras {
            keys["paths"][path] = json!({"source": cameras.url_with_bitrate(camera.number, BITRATE)});
        }
        machines.write(&format!("{NODE}/weft.yml"), &keys.to_string())?;
        Ok(Self { options, machines, cameras, disk, protected: BTreeSet::new() })
    }

    pub(super) fn start(&mut self) -> Result<()> {
        self.machines.start(&self.options.weft, NODE, None)?;
        self.get("/v3/recordings/status").map(drop)
    }

    pub(super) fn perform(&mut self, step: &DiskStep) -> Result<()> {
        match step {
            DiskStep::AddCamera { path, camera } => {
                let source = self.cameras.url_with_bitrate(*camera, BITRATE);
                self.send(&format!("POST /v3/config/paths/add/{path}"), &json!({"source": source}))
            }
            DiskStep::RenameCamera { path, to } => {
                self.send(&format!("POST /v3/config/paths/rename/{path}"), &json!({"name": to}))
            }
            DiskStep::DeleteCamera { path } => {
                self.send(&format!("DELETE /v3/config/paths/delete/{path}"), &Value::Null)
            }
            DiskStep::RecordPath { path, layout } => self.patch(Some(path), &json!({"recordPath": LAYOUTS[*layout]})),
            DiskStep::Retention { path, days } => {
                self.patch(path.as_deref(), &json!({"recordDeleteAfter": format!("{days}d")}))
            }
            DiskStep::WhenFull { policy } => self.patch(None, &json!({"recordWhenFull": policy})),
            DiskStep::Storage { path, storage } => {
                let location = storage.as_ref().map(|storage| format!("../{storage}")).unwrap_or_default();
                self.patch(Some(path), &json!({"recordUploadPath": location}))
            }
            DiskStep::Forget { storage } => self.cli(&format!("recordings forget ../{storage} --yes")),
            DiskStep::Protect => self.protect(),
            DiskStep::PauseDisk => self.machines.pause_disk(NODE).map(|()| std::thread::sleep(DISK_PAUSE)),
            DiskStep::Restart { kill } => {
                self.machines.stop(NODE, if *kill { Signal::Kill } else { Signal::Terminate });
                self.start()
            }
            DiskStep::Wait => Ok(()),
        }
    }

    pub(super) fn revision(&self) -> Result<u64> {
        let history = self.get("/cluster/config/history")?;
        Ok(items(&history).filter_map(|item| item["revision"].as_u64()).max().unwrap_or(0))
    }

    pub(super) fn roll_back(&mut self, revision: u64) -> Result<()> {
        self.cli(&format!("config rollback {revision} --yes"))
    }

    /// The settings in effect for the defaults and for all paths, with one line for each key.
    pub(super) fn settings(&self) -> Result<BTreeSet<String>> {
        let defaults = self.get("/v3/config/pathdefaults/get")?;
        let paths = self.get("/v3/config/paths/list")?;
        let mut lines = BTreeSet::new();
        for entry in items(&paths["items"]).chain([&defaults]) {
            for (key, value) in entry.as_object().into_iter().flatten() {
                // The node keeps this record itself.
                if key != "addedInRevision" {
                    lines.insert(format!("{key} of {}: {value}", entry["name"]));
                }
            }
        }
        Ok(lines)
    }

    /// Downloads the newest footage of a camera by its present name.
    pub(super) fn play(&self, path: &str, length: Duration) -> Result<Frames> {
        let server = self.machines.client(NODE, Listener::Playback, Some(&self.machines.admin()))?;
        let route = format!("/get?path={path}&start={:.0}&duration=3600&gaps=skip", Timestamp::now() - length);
        let response = server.request("GET", &route, &Value::Null, CLIENT_TIMEOUT)?;
        match response.status {
            200 => Ok(frames_in(&response.body)),
            // A name without footage gets 503 while a storage is down. The caller notices any missing frames.
            404 | 503 => Ok(Frames::new()),
            status => Err(format!("{route}: {status} {}", String::from_utf8_lossy(&response.body))),
        }
    }

    pub(super) fn gaps(&self, path: &str) -> Result<GapList> {
        Ok(GapList::new(&self.machines.gaps(NODE, path)?))
    }

    pub(super) fn uploads(&self) -> BTreeSet<Timestamp> {
        archive::list_storage(&self.machines.folder.join(WORKING_STORAGE))
    }

    fn protect(&mut self) -> Result<()> {
        let mut unprotected = archive::list_disk(&self.disk).into_keys().filter(|file| !self.protected.contains(file));
        let file = unprotected.nth(PROTECTION_SKIP).ok_or("the disk has almost no footage")?;
        // These intervals lie within the first frame, so they touch no other segment.
        let [kept, released] = [150, 170].map(|millis| {
            let start = file.start + Duration::from_millis(millis);
            format!("start={start}&end={}", start + Duration::from_millis(10))
        });
        let lists_it = |path: &&str| {
            let route = format!(
                "/v3/recordings/segments/{path}?start={}&end={}",
                file.start,
                file.start + Duration::from_micros(1)
            );
            self.machines.get(NODE, &route).is_ok_and(|page| items(&page["items"]).next().is_some())
        };
        let path = NAMES.into_iter().find(lists_it).ok_or_else(|| format!("no path lists {}", file.name.display()))?;
        for (verb, interval) in [("protect", &kept), ("protect", &released), ("unprotect", &released)] {
            match self.send(&format!("POST /v3/recordings/{verb}/{path}?{interval}"), &Value::Null) {
                // The node reports that it cannot mark uploads in the mistyped storage. The file on the disk must still stay.
                Err(why) if why.contains(" got 503 ") && why.contains(": storage") => {}
                outcome => outcome?,
            }
        }
        self.protected.insert(file);
        Ok(())
    }

    /// Changes keys of a path, or else of the defaults.
    fn patch(&mut self, path: Option<&str>, keys: &Value) -> Result<()> {
        match path {
            Some(path) => self.send(&format!("PATCH /v3/config/paths/patch/{path}"), keys),
            None => self.send("PATCH /v3/config/pathdefaults/patch", keys),
        }
    }

    fn get(&self, route: &str) -> Result<Value> {
        retry(self.options.patience, || self.machines.get(NODE, route))
    }

    fn send(&mut self, request: &str, body: &Value) -> Result<()> {
        self.machines.send(NODE, &self.machines.admin(), request, body).map(drop)
    }

    fn cli(&mut self, arguments: &str) -> Result<()> {
        let api = self.machines.address(NODE, Listener::Api);
        let arguments = format!("{arguments} --api http://{api} --user-file ../login");
        self.machines.run(&self.options.weft, NODE, &arguments).map(drop)
    }
}
