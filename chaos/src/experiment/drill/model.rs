//! Models the documented effect of each step. It shares no logic with the server.

use std::collections::{BTreeMap, BTreeSet};

use super::step::{
    API_USERS, CORES, DrillFault, DrillStep, EDGE, FILE_USERS, FOUNDERS, PATHS, POOL, ReplayStep, Right, SCOPES,
    STORAGES, Turn,
};

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) cores: BTreeSet<String>,
    pub(super) is_cluster: bool,
    /// The number of pool nodes.
    pub(super) pool: usize,
    /// The scope of the edge, if there is one.
    pub(super) scope: Option<String>,
    /// The nodes that run the earlier release.
    pub(super) old_nodes: BTreeSet<String>,
    pub(super) settings: Settings,
    /// The settings before each change, oldest first.
    pub(super) history: Vec<Settings>,
    /// The first node's file, while that machine exists.
    pub(super) file: Option<Settings>,
    pub(super) links: BTreeMap<u16, Link>,
    /// The user of each saved login.
    pub(super) saved_logins: BTreeMap<u16, String>,
    /// The codes of warnings that earlier steps have given a reason for.
    pub(super) excused: BTreeSet<&'static str>,
    used_names: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) paths: BTreeMap<String, CameraEntry>,
    pub(super) users: BTreeMap<String, User>,
    /// The names on which a rename has left permissions for playback.
    renamed: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CameraEntry {
    /// The number of the camera that it was added with. It stays when the device is replaced.
    pub(super) id: u16,
    pub(super) camera: u16,
    pub(super) is_on_edge: bool,
    pub(super) is_disabled: bool,
    pub(super) is_short: bool,
    pub(super) rewinds: bool,
    pub(super) copies: u8,
    pub(super) storage: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct User {
    pub(super) password: u16,
    pub(super) rights: BTreeSet<(Right, String)>,
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) maker: String,
    pub(super) right: Right,
    pub(super) path: String,
    /// The last index in the history whose revision is older than the link, if there is one.
    made_at: Option<usize>,
}

impl User {
    fn of(path: &str) -> Self {
        Self { password: 0, rights: [Right::Read, Right::Playback].map(|right| (right, path.to_owned())).into() }
    }

    pub(super) fn may(&self, right: Right, path: &str) -> bool {
        self.rights.contains(&(right, path.to_owned()))
    }
}

impl Settings {
    fn password(&self, user: &str) -> Option<u16> {
        self.users.get(user).map(|user| user.password)
    }
}

impl Model {
    /// A lone node with two cameras and two users in its file.
    pub(super) fn new(is_old: bool) -> Self {
        let mut model = Self { cores: [CORES[0].to_owned()].into(), ..Self::default() };
        model.old_nodes.extend(is_old.then(|| CORES[0].to_owned()));
        model.add_camera(PATHS[0], 0, None);
        model.add_camera(PATHS[2], 1, Some(STORAGES[0].to_owned()));
        model.settings.users = FILE_USERS
            .iter()
            .zip([PATHS[0], PATHS[2]])
            .map(|(user, path)| ((*user).to_owned(), User::of(path)))
            .collect();
        model.file = Some(model.settings.clone());
        model
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &str> + Clone {
        let pool = POOL.into_iter().take(self.pool);
        self.cores.iter().map(String::as_str).chain(pool).chain(self.scope.as_ref().map(|_| EDGE))
    }

    pub(super) fn edge_has(&self, path: &str) -> bool {
        self.scope.as_ref().is_some_and(|scope| path.starts_with(scope.trim_end_matches('*')))
    }

    /// The camera that a path shows, if it shows any.
    pub(super) fn live(&self, path: &str) -> Option<u16> {
        let entry = self.settings.paths.get(path)?;
        (!entry.is_disabled && (!entry.is_on_edge || self.edge_has(path))).then_some(entry.camera)
    }

    /// Whether a turn makes sense now. That also keeps all other names out of a file that is replayed.
    pub(super) fn allows(&self, Turn { step, during }: &Turn) -> bool {
        use DrillStep::{
            AddCamera, AddEdge, AddLink, AddUser, Copies, Drain, Export, Grow, KillLeader, Protect, Upgrade,
        };
        let nests_storage = matches!(step, AddCamera { storage: Some(storage), .. } if storage.contains('/'));
        // The other promises begin with this release.
        let suits_old_nodes = during.is_none()
            && !nests_storage
            && matches!(
                step,
                Grow { used: false, .. }
                    | Drain { .. }
                    | Upgrade { .. }
                    | KillLeader
                    | AddEdge
                    | AddCamera { .. }
                    | Copies { .. }
                    | Protect { .. }
                    | Export { .. }
                    | AddUser { .. }
                    | AddLink { .. }
            );
        (self.old_nodes.is_empty() || suits_old_nodes)
            && self.allows_step(step)
            && during.as_ref().map_or(*step != DrillStep::Wait, |fault| self.allows_fault(fault, step))
    }

    fn allows_step(&self, step: &DrillStep) -> bool {
        let Settings { paths, users, .. } = &self.settings;
        let is_path = |path: &String| PATHS.contains(&&**path);
        let is_free = |path: &String| is_path(path) && !paths.contains_key(path);
        let is_storage = |storage: &Option<String>| storage.as_deref().is_none_or(|name| STORAGES.contains(&name));
        match step {
            DrillStep::Grow { node, .. } => CORES.contains(&&**node) && !self.cores.contains(node),
            DrillStep::RemoveNode { node } if node == EDGE => self.scope.is_some(),
            DrillStep::Drain { node } | DrillStep::RemoveNode { node } => {
                self.cores.len() > 1 && self.cores.contains(node)
            }
            DrillStep::ReplaceNode { node } => self.cores.len() > 2 && self.cores.contains(node),
            DrillStep::Upgrade { node } => {
                self.old_nodes.contains(node)
                    || self.old_nodes.is_empty() && !POOL.contains(&&**node) && self.nodes().any(|it| it == node)
            }
            DrillStep::Bootstrap { .. } => !self.is_cluster,
            DrillStep::AddEdge => self.scope.is_none(),
            DrillStep::ScalePool { nodes, .. } => *nodes <= POOL.len() && *nodes != self.pool,
            DrillStep::Scope { paths } => {
                SCOPES.contains(&&**paths) && self.scope.as_ref().is_some_and(|scope| scope != paths)
            }
            DrillStep::AddCamera { path, storage, .. } => is_free(path) && is_storage(storage),
            DrillStep::RenameCamera { path, to } => paths.contains_key(path) && is_free(to),
            DrillStep::Mistake { path, to } => paths.contains_key(path) && paths.contains_key(to) && path != to,
            DrillStep::ReplaceCamera { path, .. } | DrillStep::DeleteCamera { path } | DrillStep::Undo { path } => {
                paths.contains_key(path)
            }
            DrillStep::DisableCamera { path, disabled } => {
                paths.get(path).is_some_and(|it| it.is_disabled != *disabled)
            }
            DrillStep::Retention { path, short } => paths.get(path).is_some_and(|it| it.is_short != *short),
            DrillStep::Rewind { path, allowed } => paths.get(path).is_some_and(|it| it.rewinds != *allowed),
            DrillStep::Copies { path, copies } => {
                (1..=2).contains(copies) && paths.get(path).is_some_and(|it| it.copies != *copies)
            }
            DrillStep::Storage { path, storage } => {
                is_storage(storage) && paths.get(path).is_some_and(|it| it.storage != *storage)
            }
            DrillStep::Protect { path } | DrillStep::Export { path } | DrillStep::Label { path } => {
                self.live(path).is_some()
            }
            DrillStep::Replay(ReplayStep { node, user, path, from, to }) => {
                let serves_path = self.nodes().any(|it| it == node) && (node != EDGE || self.edge_has(path));
                serves_path && users.contains_key(user) && is_path(path) && from > to
            }
            DrillStep::AddUser { user, path } => {
                API_USERS.contains(&&**user) && !users.contains_key(user) && is_path(path)
            }
            DrillStep::Permission { user, path, .. } => users.contains_key(user) && is_path(path),
            DrillStep::Password { user, .. } | DrillStep::RemoveUser { user } | DrillStep::SaveLogin { user, .. } => {
                users.contains_key(user)
            }
            DrillStep::RevokeLogin { token } => self.saved_logins.contains_key(token),
            DrillStep::AddLink { user, right, path, .. } => {
                paths.contains_key(path) && users.get(user).is_some_and(|user| user.may(*right, path))
            }
            DrillStep::RemoveLink { link } => self.links.contains_key(link),
            DrillStep::EditFile { user } => self.file.as_ref().is_some_and(|file| file.users.contains_key(user)),
            DrillStep::Import { path, .. } => is_path(path),
            DrillStep::RollBack { changes } => (1..=self.history.len()).contains(changes),
            DrillStep::KillLeader | DrillStep::Restore | DrillStep::RoundTrip | DrillStep::Wait => true,
        }
    }

    fn allows_fault(&self, fault: &DrillFault, step: &DrillStep) -> bool {
        match fault {
            // Half of such a step proves nothing.
            _ if matches!(step, DrillStep::RoundTrip | DrillStep::Undo { .. }) => false,
            // Of two nodes, neither can tell whose port is closed.
            DrillFault::ClosedRelayPort { .. } if self.cores.len() < 3 => false,
            DrillFault::NodeDown { node }
            | DrillFault::FullDisk { node }
            | DrillFault::StallingNode { node }
            | DrillFault::UnwritableRecordings { node }
            | DrillFault::ClosedRelayPort { node } => {
                self.cores.len() > 1 && self.cores.contains(node) && !step.is_on_nodes()
            }
            DrillFault::PausingDisk { node } => self.cores.contains(node) && !step.is_on_nodes(),
            DrillFault::EdgeCutOff => self.scope.is_some() && !step.is_on_nodes(),
            DrillFault::NoSpaceToRecord => PATHS.iter().any(|path| self.live(path).is_some()) && !step.is_on_nodes(),
            DrillFault::SlowDisks => self.is_cluster,
            DrillFault::AbsentStorage => self.settings.paths.values().any(|entry| entry.storage.is_some()),
            DrillFault::CameraOutage { path } => self.live(path).is_some(),
        }
    }

    /// The model after an allowed step has succeeded.
    pub(super) fn after(&self, step: &DrillStep) -> Self {
        let mut next = self.clone();
        next.change_nodes(step);
        next.change_paths(step);
        next.change_access(step);
        next.end_links(&self.settings, step);
        next.saved_logins.retain(|_, user| self.settings.password(user) == next.settings.password(user));
        if next.is_cluster != self.is_cluster || *step == DrillStep::Restore {
            next.history.clear();
            next.links.values_mut().for_each(|link| link.made_at = None);
        } else if next.settings != self.settings && !matches!(step, DrillStep::EditFile { .. }) {
            next.history.push(self.settings.clone());
        }
        // A new data folder cannot know whether the file or the API had the last word.
        if *step == DrillStep::Restore && self.file.as_ref().is_some_and(|file| file.users != self.settings.users) {
            next.excused.insert("usersNotApplied");
        }
        if matches!(step, DrillStep::Scope { .. }) {
            next.excused.extend(["uploadBacklog", "footageHeld"]);
        }
        next
    }

    /// Records a revision that left the settings as they were. A rollback to it keeps the links that exist now.
    pub(super) fn note_revision(&mut self) {
        for link in self.links.values_mut() {
            link.made_at = link.made_at.min(self.history.len().checked_sub(1));
        }
    }

    fn change_nodes(&mut self, step: &DrillStep) {
        let mut joined = None;
        match step {
            DrillStep::Grow { node, .. } => {
                self.cores.insert(node.clone());
                joined = Some(&**node);
            }
            DrillStep::Bootstrap { .. } => {
                self.cores.extend(FOUNDERS.map(str::to_owned));
                self.is_cluster = true;
            }
            DrillStep::ScalePool { nodes, .. } => {
                self.pool = *nodes;
                self.is_cluster = true;
            }
            DrillStep::AddEdge => {
                self.scope = Some(SCOPES[0].to_owned());
                joined = Some(EDGE);
            }
            DrillStep::RemoveNode { node } if node == EDGE => self.scope = None,
            DrillStep::RemoveNode { node } => _ = self.cores.remove(node),
            DrillStep::Upgrade { node } => _ = self.old_nodes.remove(node),
            DrillStep::Scope { paths } => self.scope = Some(paths.clone()),
            _ => {}
        }
        self.is_cluster |= joined.is_some();
        if !self.old_nodes.is_empty() {
            self.old_nodes.extend(joined.map(str::to_owned));
        }
        if matches!(step, DrillStep::RemoveNode { node } | DrillStep::ReplaceNode { node } if node == CORES[0]) {
            self.file = None;
        }
    }

    fn change_paths(&mut self, step: &DrillStep) {
        let paths = &mut self.settings.paths;
        let mut change =
            |path: &String, change: &dyn Fn(&mut CameraEntry)| paths.get_mut(path).into_iter().for_each(change);
        match step {
            DrillStep::ReplaceCamera { path, camera } => change(path, &|entry| entry.camera = *camera),
            DrillStep::DisableCamera { path, disabled } => change(path, &|entry| entry.is_disabled = *disabled),
            DrillStep::Retention { path, short } => change(path, &|entry| entry.is_short = *short),
            DrillStep::Rewind { path, allowed } => change(path, &|entry| entry.rewinds = *allowed),
            DrillStep::Copies { path, copies } => change(path, &|entry| entry.copies = *copies),
            DrillStep::Storage { path, storage } => change(path, &|entry| entry.storage.clone_from(storage)),
            DrillStep::AddCamera { path, camera, storage } => self.add_camera(path, *camera, storage.clone()),
            DrillStep::Import { path, camera } if !paths.contains_key(path) => self.add_camera(path, *camera, None),
            DrillStep::DeleteCamera { path } | DrillStep::Import { path, .. } => _ = paths.remove(path),
            DrillStep::RenameCamera { path, to } => self.rename(path, to),
            DrillStep::RollBack { changes } => {
                let target = self.history.len() - changes;
                let before = std::mem::replace(&mut self.settings, self.history[target].clone());
                // A newer link must not show another device.
                self.links.retain(|_, link| {
                    let camera = |settings: &Settings| settings.paths.get(&link.path).map(|entry| entry.camera);
                    link.made_at < Some(target) || camera(&before) == camera(&self.settings)
                });
                self.excused.insert("footageHeld");
            }
            _ => {}
        }
    }

    fn change_access(&mut self, step: &DrillStep) {
        let users = &mut self.settings.users;
        match step.clone() {
            DrillStep::AddUser { user, path } => _ = users.insert(user, User::of(&path)),
            DrillStep::Permission { user, right, path } => {
                let rights = &mut users.entry(user).or_default().rights;
                *rights = &*rights ^ &[(right, path)].into();
            }
            DrillStep::Password { user, password } => users.entry(user).or_default().password = password,
            DrillStep::RemoveUser { user } => _ = users.remove(&user),
            DrillStep::AddLink { link, user, right, path } => {
                self.links.insert(link, Link { maker: user, right, path, made_at: Some(self.history.len()) });
            }
            DrillStep::SaveLogin { token, user } => _ = self.saved_logins.insert(token, user),
            DrillStep::RevokeLogin { token } => _ = self.saved_logins.remove(&token),
            DrillStep::Restore => self.saved_logins.clear(),
            DrillStep::Undo { .. } => self.note_revision(),
            DrillStep::RemoveLink { link } => _ = self.links.remove(&link),
            DrillStep::EditFile { user } => {
                // A cluster ignores the file. On a lone node, a rollback only restores the changes on top of it.
                let mut following = Vec::from_iter(&mut self.file);
                if !self.is_cluster {
                    following.extend(self.history.iter_mut().chain([&mut self.settings]));
                }
                for settings in following {
                    settings.users.remove(&user);
                }
                self.excused.insert("usersNotApplied");
            }
            _ => {}
        }
    }

    fn add_camera(&mut self, path: &str, camera: u16, storage: Option<String>) {
        self.take_name(path);
        let is_on_edge = self.edge_has(path);
        let entry = CameraEntry {
            id: camera,
            camera,
            is_on_edge,
            is_disabled: false,
            is_short: false,
            rewinds: false,
            copies: 1,
            storage,
        };
        self.settings.paths.insert(path.to_owned(), entry);
    }

    fn rename(&mut self, path: &str, to: &str) {
        self.take_name(to);
        let Settings { paths, users, renamed } = &mut self.settings;
        let entry = paths.remove(path);
        paths.extend(entry.map(|entry| (to.to_owned(), entry)));
        for user in users.values_mut() {
            if user.rights.remove(&(Right::Read, path.to_owned())) {
                user.rights.insert((Right::Read, to.to_owned()));
            }
            if user.may(Right::Playback, path) {
                renamed.insert(path.to_owned());
                user.rights.insert((Right::Playback, to.to_owned()));
            }
        }
        let moving = self.links.values_mut().filter(|link| link.right == Right::Read && link.path == path);
        moving.for_each(|link| to.clone_into(&mut link.path));
    }

    /// After a rename, playback of the old name ends when another path takes it.
    fn take_name(&mut self, path: &str) {
        if !self.used_names.insert(path.to_owned()) {
            self.excused.insert("footageHeld");
        }
        if self.settings.renamed.remove(path) {
            self.settings
                .users
                .values_mut()
                .for_each(|user| _ = user.rights.remove(&(Right::Playback, path.to_owned())));
            self.links.retain(|_, link| link.path != path);
        }
    }

    /// A link ends with its maker's login or permission, and with its camera's entry.
    fn end_links(&mut self, before: &Settings, step: &DrillStep) {
        let after = &self.settings;
        self.links.retain(|_, Link { maker, right, path, .. }| {
            let entry = |settings: &Settings| settings.paths.get(path).map(|entry| entry.id);
            before.password(maker) == after.password(maker)
                && after.users.get(maker).is_some_and(|user| user.may(*right, path))
                && (entry(before) == entry(after) && before.renamed.contains(path) == after.renamed.contains(path)
                    || matches!(step, DrillStep::RenameCamera { .. }))
        });
    }
}
