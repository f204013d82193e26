//! Carries out the steps on the configuration and on footage.

use std::fs;

use serde_json::{Value, json};

use super::footage::frames_in;
use super::model::Model;
use super::site::{DrillSite, items, login, require, text, user_keys};
use super::step::{CORES, DrillStep, EDGE};
use crate::experiment::Result;

const USERS: &str = "/v3/config/internal-users";

impl DrillSite<'_> {
    /// `next` is the model after the step.
    pub(super) fn change_settings(&mut self, step: &DrillStep, next: &Model) -> Result<()> {
        let node = &self.contact();
        let on_path = |method: &str, verb: &str, path: &str| format!("{method} /v3/config/paths/{verb}/{path}");
        let keys = |path: &String| self.path_keys(&next.settings.paths[path]);
        let (request, body) = match step {
            DrillStep::AddCamera { path, .. } => (on_path("POST", "add", path), keys(path)),
            DrillStep::ReplaceCamera { path, .. } => (on_path("POST", "replace", path), keys(path)),
            DrillStep::Rewind { path, allowed: false } => {
                (on_path("PATCH", "patch", path), json!({"readerRewind": "0s"}))
            }
            DrillStep::DisableCamera { path, .. }
            | DrillStep::Rewind { path, .. }
            | DrillStep::Retention { path, .. }
            | DrillStep::Copies { path, .. }
            | DrillStep::Storage { path, .. } => {
                let before = self.path_keys(&self.model.settings.paths[path]);
                let mut patch = keys(path);
                patch.as_object_mut().into_iter().for_each(|patch| patch.retain(|key, value| before[key] != *value));
                (on_path("PATCH", "patch", path), patch)
            }
            DrillStep::RenameCamera { path, to } | DrillStep::Mistake { path, to } => {
                (on_path("POST", "rename", path), json!({"name": to}))
            }
            DrillStep::DeleteCamera { path } => (on_path("DELETE", "delete", path), Value::Null),
            DrillStep::AddUser { user, .. } => {
                // A second entry of one name would be accepted.
                require(self.user_id(user).is_err(), || format!("the user {user} exists"))?;
                (format!("POST {USERS}/add"), user_keys(user, &next.settings.users[user]))
            }
            DrillStep::Permission { user, .. } | DrillStep::Password { user, .. } => {
                (format!("PATCH {USERS}/patch/{}", self.user_id(user)?), user_keys(user, &next.settings.users[user]))
            }
            DrillStep::RemoveUser { user } => (format!("DELETE {USERS}/delete/{}", self.user_id(user)?), Value::Null),
            DrillStep::RemoveLink { link } => {
                (format!("DELETE /v3/links/delete/{}", text(&self.links[link]["id"])), Value::Null)
            }
            DrillStep::RevokeLogin { token } => {
                (format!("DELETE /v3/logins/delete/{}", text(&self.links[token]["id"])), Value::Null)
            }
            _ => return self.run_command(node, step, next),
        };
        self.send(node, &request, &body)
    }

    /// The steps that are more than one request of the administrator.
    fn run_command(&mut self, node: &str, step: &DrillStep, next: &Model) -> Result<()> {
        match step {
            DrillStep::AddLink { link, user, right, path } => {
                let body = json!({"path": path, "action": right, "validForSeconds": 86_400});
                let made =
                    self.machines.send(node, &login(user, &next.settings.users[user]), "POST /v3/links/add", &body)?;
                self.links.insert(*link, made);
            }
            DrillStep::SaveLogin { token, user } => {
                let login = login(user, &next.settings.users[user]);
                self.links.insert(*token, self.machines.send(node, &login, "POST /v3/logins/add", &json!({}))?);
            }
            DrillStep::Protect { path } => {
                let interval = format!("start=2000-01-01T00:00:00Z&end={:.3}", jiff::Timestamp::now());
                self.send(node, &format!("POST /v3/recordings/protect/{path}?{interval}"), &Value::Null)?;
                self.ledger.protect(path, self.cameras.now());
                if next.old_nodes.is_empty() {
                    // Another protection of the same segments ends, which must not affect the first.
                    let other = interval.replace("2000", "2001");
                    for verb in ["protect", "unprotect"] {
                        self.send(node, &format!("POST /v3/recordings/{verb}/{path}?{other}"), &Value::Null)?;
                    }
                }
            }
            DrillStep::Export { path } => {
                self.cli(node, &format!("recordings export {path} ../clip.mp4 --start 24h --force"))?;
            }
            DrillStep::Label { path } => self.label(node, path)?,
            DrillStep::Replay(replay) => self.replay(replay)?,
            DrillStep::Scope { paths } => _ = self.cli(node, &format!("cluster scope {EDGE} --paths {paths} --yes"))?,
            DrillStep::EditFile { .. } => self.write_file(next, CORES[0])?,
            DrillStep::Import { .. } => {
                let mut keys = json!({});
                self.add_shared_keys(&mut keys, &next.settings);
                self.machines.write("import.yml", &keys.to_string())?;
                self.cli(node, "config import ../import.yml --yes")?;
            }
            DrillStep::RollBack { changes } => {
                let revision = self.revisions[self.revisions.len() - changes];
                self.cli(node, &format!("config rollback {revision} --yes"))?;
            }
            DrillStep::RoundTrip => self.round_trip(node)?,
            DrillStep::Undo { path } => self.undo(node, path)?,
            _ => {}
        }
        Ok(())
    }

    /// Fails unless the last export has all that is owed.
    pub(super) fn check_export(&mut self, path: &str) -> Result<()> {
        let frames = frames_in(&fs::read(self.machines.folder.join("clip.mp4")).unwrap_or_default());
        self.ledger
            .check_same_camera(path, &frames, self.cameras.now())
            .map_err(|error| format!("in the export, {error}"))
    }

    /// The newest revision of the configuration.
    pub(super) fn revision(&self) -> Result<u64> {
        let history = self.machines.get(&self.contact(), "/cluster/config/history")?;
        Ok(items(&history).filter_map(|item| item["revision"].as_u64()).max().unwrap_or(0))
    }

    fn user_id(&self, name: &str) -> Result<String> {
        let users = self.machines.get(&self.contact(), &format!("{USERS}/list"))?;
        let user = items(&users["items"]).find(|user| user["user"] == name);
        user.map(|user| text(&user["id"]).to_owned()).ok_or_else(|| format!("the user {name} is not listed"))
    }
}
