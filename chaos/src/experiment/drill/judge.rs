//! Compares what clients get with the model.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::cameras::FPS;
use super::footage::{Frames, frames_in};
use super::gaps::{GapList, holes};
use super::machines::{CLIENT_TIMEOUT, Listener};
use super::site::{Credential, DrillSite, items, login, require, text};
use super::step::{DrillFault, EDGE, PATHS, Right};
use super::watch::LiveProtocol;
use crate::experiment::Result;
use crate::experiment::faults::in_parallel;
use crate::experiment::target::retry;

pub(super) const REFETCH_PAUSE: Duration = Duration::from_millis(400);

/// A problem that keeps returning stays in the list for 30 s.
const PROBLEM_PATIENCE_MIN: Duration = Duration::from_secs(45);

const RECENT: Duration = Duration::from_secs(5);
const ALL: Duration = Duration::from_secs(86_400);

/// Audits get slower as footage grows, and take at most this fraction of the time.
const AUDIT_SHARE: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DrillRule {
    Works,
    NoSurprise,
    RightPeople,
    TrueExitCodes,
    LastMinute,
    OldestFirst,
    Undo,
    SameCamera,
    NoSilentGap,
}

/// A broken rule, and how it showed.
pub(super) type Violation = (DrillRule, String);

pub(super) type Judgement<T = ()> = std::result::Result<T, Violation>;

impl DrillRule {
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Works => "It works, or says why not",
            Self::NoSurprise => "No surprise",
            Self::RightPeople => "Right people, right camera",
            Self::TrueExitCodes => "Exit codes are true",
            Self::LastMinute => "The last minute plays",
            Self::OldestFirst => "Oldest first",
            Self::Undo => "Undo",
            Self::SameCamera => "Same camera",
            Self::NoSilentGap => "No silent gap",
        }
    }

    pub(super) fn unless<T>(self, outcome: Result<T>) -> Judgement<T> {
        outcome.map_err(|why| (self, why))
    }
}

impl DrillSite<'_> {
    /// Waits until all rules hold. No fault may be active.
    pub(super) fn judge(&mut self) -> Judgement {
        let patience = self.options.patience;
        let since = self.cameras.now();
        DrillRule::TrueExitCodes.unless(retry(patience, || self.check_settings()))?;
        DrillRule::Works.unless(retry(patience, || self.check_live(self.model.nodes(), since)))?;
        DrillRule::RightPeople.unless(retry(patience, || self.check_access()))?;
        DrillRule::Works.unless(self.wait_recorded(&self.contact(), since))?;
        if self.next_audit <= Instant::now() {
            self.audit()?;
        }
        DrillRule::Works.unless(retry(patience.max(PROBLEM_PATIENCE_MIN), || self.check_problems()))
    }

    /// While one node half works, waits until all cameras play and are recorded.
    pub(super) fn judge_during(&mut self, fault: &DrillFault) -> Result<()> {
        let Some(impaired) = fault.impaired_node() else { return Ok(()) };
        let (patience, since) = (self.options.patience, self.cameras.now());
        let is_cut_off = |node: &str| node == impaired && matches!(fault, DrillFault::ClosedRelayPort { .. });
        retry(patience, || self.check_live(self.model.nodes().filter(|node| !is_cut_off(node)), since))?;
        if is_cut_off(impaired) {
            let api = self.machines.client(impaired, Listener::Api, None)?;
            retry(patience, || {
                require(api.text("/ready").is_err(), || format!("node {impaired} is ready without relays"))
            })?;
        }
        self.wait_recorded(&self.contact_besides(impaired), since)
    }

    fn wait_recorded(&mut self, contact: &str, since: u32) -> Result<()> {
        PATHS.iter().try_for_each(|path| retry(self.options.patience, || self.check_recording(contact, path, since)))
    }

    /// Fails unless the list of problems has one of these codes.
    pub(super) fn check_named(&self, codes: &[&str]) -> Result<()> {
        if codes.is_empty() {
            return Ok(());
        }
        let Some(problems) = self.problems()? else { return Ok(()) };
        require(problems.iter().any(|problem| codes.contains(&text(&problem["code"]))), || {
            format!("the list of problems lacks {}", codes.join(" or "))
        })
    }

    fn check_settings(&self) -> Result<()> {
        for node in &self.model.cores {
            let members = self.machines.get(node, "/cluster/nodes")?;
            let mut listed: Vec<_> =
                items(&members).map(|member| (text(&member["name"]), text(&member["state"]))).collect();
            listed.sort_unstable();
            require(self.model.nodes().map(|name| (name, "up")).eq(listed.iter().copied()), || {
                format!("node {node} has the members {listed:?}")
            })?;
            let paths = self.machines.get(node, "/v3/config/paths/list")?;
            let names: BTreeSet<_> = items(&paths["items"]).map(|path| text(&path["name"])).collect();
            require(names.iter().eq(self.model.settings.paths.keys()), || {
                format!("node {node} has the paths {names:?}")
            })?;
            for path in items(&paths["items"]) {
                let name = text(&path["name"]);
                let entry = &self.model.settings.paths[name];
                require(entry.rewinds || matches!(text(&path["readerRewind"]), "" | "0s"), || {
                    format!("on node {node}, readers may still rewind {name}")
                })?;
                for (key, value) in self.path_keys(entry).as_object().into_iter().flatten() {
                    require(path[key] == *value, || {
                        format!("on node {node}, {name} has {key}: {}, and not {value}", path[key])
                    })?;
                }
            }
        }
        Ok(())
    }

    fn check_live<'n>(&self, nodes: impl Iterator<Item = &'n str> + Clone, since: u32) -> Result<()> {
        nodes.clone().try_for_each(|node| self.machines.client(node, Listener::Api, None)?.text("/ready").map(drop))?;
        let mut views = Vec::new();
        for node in nodes {
            views.extend(
                self.live_protocols(node).iter().flat_map(|&protocol| PATHS.map(|path| (node, protocol, path))),
            );
        }
        let admin = Credential::Login(self.machines.admin());
        let outcomes = in_parallel(&views, |&(node, protocol, path)| {
            match (self.shown(node, path), self.watch(node, protocol, &admin, path, since)) {
                (None, Err(_)) => Ok(()),
                (expected, Ok(camera)) if camera == expected => Ok(()),
                (expected, seen) => {
                    Err(format!("{path} on node {node} shows {seen:?} over {protocol}, and not camera {expected:?}"))
                }
            }
        });
        outcomes.into_iter().collect()
    }

    fn check_access(&self) -> Result<()> {
        let node = self.model.nodes().cycle().nth(self.turns).unwrap_or_default();
        let users = self.model.settings.users.iter().map(|(name, user)| Credential::Login(login(name, user)));
        let users = users.chain(self.model.saved_logins.keys().copied().map(Credential::Saved));
        let clients = users.chain(self.model.links.keys().copied().map(Credential::Link)).chain([Credential::None]);
        let mut attempts = Vec::new();
        for client in clients {
            attempts.extend(PATHS.iter().flat_map(|path| {
                [Right::Read, Right::Playback].map(|right| (client.clone(), right, (*path).to_owned()))
            }));
        }
        // Nodes slow down wrong logins, so only the latest and one more are tried.
        attempts.extend(self.ended.iter().rev().take(2).chain(self.ended.iter().cycle().nth(self.turns)).cloned());
        // Edges accept no saved logins.
        attempts.retain(|(client, ..)| node != EDGE || !matches!(client, Credential::Saved(_)));
        attempts.retain(|(_, right, path)| match right {
            Right::Read => self.shown(node, path).is_some(),
            Right::Playback => node != EDGE || self.model.edge_has(path),
        });
        let mut requests = Vec::new();
        for (client, right, path) in &attempts {
            match right {
                Right::Read => requests.extend(self.live_protocols(node).iter().map(|&it| (client, Some(it), path))),
                Right::Playback => requests.push((client, None, path)),
            }
        }
        let outcomes = in_parallel(&requests, |&(client, protocol, path)| match protocol {
            Some(protocol) => self.check_reader(node, protocol, client, path),
            None => {
                let list = self.play_back(node, client, &format!("/list?path={path}&end=2000-01-01T00:00:00Z"))?;
                self.check_admission(node, client, Right::Playback, path, list.is_some())
            }
        });
        outcomes.into_iter().collect()
    }

    fn check_reader(&self, node: &str, protocol: LiveProtocol, client: &Credential, path: &str) -> Result<()> {
        let camera = self.watch(node, protocol, client, path, 0)?;
        require(camera.is_none() || camera == self.model.live(path), || format!("{path} shows camera {camera:?}"))
            .and_then(|()| self.check_admission(node, client, Right::Read, path, camera.is_some()))
            .map_err(|why| format!("{why} over {protocol}"))
    }

    fn check_admission(
        &self,
        node: &str,
        client: &Credential,
        right: Right,
        path: &str,
        is_admitted: bool,
    ) -> Result<()> {
        let verb = if is_admitted { "gets" } else { "is refused" };
        require(is_admitted == self.grants(client, right, path), || {
            format!("{client:?} {verb} {right:?} of {path} on node {node}")
        })
    }

    fn check_recording(&mut self, contact: &str, path: &str, since: u32) -> Result<()> {
        let Some(camera) = self.model.live(path) else { return Ok(()) };
        let frames = self.fetch(contact, path, RECENT)?;
        self.ledger.add(&frames);
        let is_recorded = frames.range((camera, since)..=(camera, u32::MAX)).next().is_some();
        require(is_recorded, || format!("{path} is not recorded")).inspect_err(|_| std::thread::sleep(REFETCH_PAUSE))
    }

    /// Downloads all footage, and compares it with the ledger.
    fn audit(&mut self) -> Judgement {
        let begun = Instant::now();
        let settled = retry(self.options.patience, || {
            let fetched =
                PATHS.iter().map(|path| self.fetch(&self.contact(), path, ALL)).collect::<Result<Vec<_>>>()?;
            self.ledger.follow(&self.model.settings, self.cameras.now());
            let all = fetched.iter().flatten().copied().collect();
            self.ledger.settle(&all, self.cameras.now()).inspect_err(|_| std::thread::sleep(REFETCH_PAUSE))?;
            Ok(fetched)
        });
        for (path, frames) in PATHS.iter().zip(&DrillRule::NoSurprise.unless(settled)?) {
            DrillRule::RightPeople.unless(self.ledger.check_cameras(path, frames))?;
            // A former name may have been fetched later than the camera's own, and then had newer frames.
            let is_whole = self.ledger.check_same_camera(path, frames, self.cameras.now()).or_else(|_| {
                let frames = self.fetch(&self.contact(), path, ALL)?;
                self.ledger.check_same_camera(path, &frames, self.cameras.now())
            });
            DrillRule::SameCamera.unless(is_whole)?;
            DrillRule::SameCamera.unless(retry(self.options.patience, || self.check_events(path)))?;
        }
        self.next_audit = Instant::now() + begun.elapsed() * AUDIT_SHARE;
        Ok(())
    }

    /// Fails if the footage of a path has a hole after frame `since` that its list of gaps does not explain.
    pub(super) fn check_gaps(&self, path: &str, since: u32) -> Result<()> {
        let Some(camera) = self.model.live(path) else { return Ok(()) };
        let length = Duration::from_secs((self.cameras.now() - since).into()) / FPS + RECENT;
        let mut holes = holes(&self.fetch(&self.contact(), path, length)?, camera);
        holes.retain(|hole| hole.end > since);
        if holes.is_empty() {
            return Ok(());
        }
        let gaps = GapList::new(&self.machines.gaps(&self.contact(), path)?);
        gaps.explains(&holes, self.cameras.now()).map_err(|why| format!("{path} {why}"))
    }

    fn check_problems(&self) -> Result<()> {
        let model = &self.model;
        let mut excused = model.excused.clone();
        if model.cores.len() == 2 {
            excused.extend(["singleVoter", "noSpareVoter"]);
        }
        excused.extend(
            model
                .file
                .as_ref()
                .filter(|file| model.is_cluster && file.users != model.settings.users)
                .map(|_| "usersNotApplied"),
        );
        for (path, entry) in &model.settings.paths {
            let is_unplaced = entry.is_on_edge && !model.edge_has(path);
            let lacks_copy = entry.copies > 1 && model.cores.len() == 1 && !entry.is_on_edge;
            for code in
                [is_unplaced.then_some("pathUnplaceable"), lacks_copy.then_some("copyMissing")].into_iter().flatten()
            {
                excused.insert(code);
                if !entry.is_disabled {
                    self.check_named(&[code])?;
                }
            }
        }
        let unexplained =
            self.problems()?.into_iter().flatten().find(|problem| !excused.contains(text(&problem["code"])));
        unexplained.map_or(Ok(()), |problem| {
            Err(format!("the list of problems has {}: {}", problem["code"], problem["cause"]))
        })
    }

    /// The warnings and errors, once all nodes run the release whose promises the model describes.
    fn problems(&self) -> Result<Option<Vec<Value>>> {
        if !self.model.old_nodes.is_empty() {
            return Ok(None);
        }
        let list = self.machines.get(&self.contact(), "/cluster/problems")?;
        Ok(Some(items(&list["items"]).filter(|problem| problem["severity"] != "note").cloned().collect()))
    }

    fn shown(&self, node: &str, path: &str) -> Option<u16> {
        if node == EDGE && !self.model.edge_has(path) {
            return None;
        }
        self.model.live(path)
    }

    fn grants(&self, client: &Credential, right: Right, path: &str) -> bool {
        match client {
            Credential::None => false,
            Credential::Login(given) => self
                .model
                .settings
                .users
                .iter()
                .any(|(name, user)| login(name, user) == *given && user.may(right, path)),
            Credential::Saved(token) => {
                self.model.saved_logins.get(token).is_some_and(|user| self.model.settings.users[user].may(right, path))
            }
            Credential::Link(link) => {
                self.model.links.get(link).is_some_and(|link| link.right == right && link.path == path)
            }
        }
    }

    /// Returns `None` if the client is not let in, and nothing for a path without footage.
    fn play_back(&self, node: &str, client: &Credential, route: &str) -> Result<Option<Vec<u8>>> {
        let (login, query) = self.present(client);
        let server = self.machines.client(node, Listener::Playback, login)?;
        let response =
            server.request("GET", &format!("{route}{}", query.replace('?', "&")), &Value::Null, CLIENT_TIMEOUT)?;
        match response.status {
            200 => Ok(Some(response.body)),
            400 | 404 => Ok(Some(Vec::new())),
            401 | 403 => Ok(None),
            status => Err(format!("{route} on node {node}: {status} {}", String::from_utf8_lossy(&response.body))),
        }
    }

    /// Downloads the newest footage of a path.
    fn fetch(&self, contact: &str, path: &str, length: Duration) -> Result<Frames> {
        let start = jiff::Timestamp::now() - length;
        let route = format!("/get?path={path}&start={start:.0}&duration=90000&gaps=skip");
        let clip = self.play_back(contact, &Credential::Login(self.machines.admin()), &route)?;
        Ok(frames_in(&clip.ok_or("the administrator is refused")?))
    }
}
