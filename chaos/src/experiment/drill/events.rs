//! Labels events, and checks that a search finds each with its camera for as long as its footage is owed.

use serde_json::{Value, json};

use super::footage::{Frames, LabelledFrame};
use super::machines::Listener;
use super::site::{DrillSite, items, require, text};
use crate::experiment::Result;

impl DrillSite<'_> {
    pub(super) fn label(&mut self, node: &str, path: &str) -> Result<()> {
        let request = format!("POST /v3/recordings/events/start/{path}?before=1&after=1");
        let number = self.cameras.now();
        let response = self.machines.send(node, &self.machines.admin(), &request, &json!({"label": "person"}))?;
        let camera = self.model.settings.paths[path].camera;
        self.events.push(LabelledFrame { id: text(&response["id"]).to_owned(), frame: (camera, number) });
        Ok(())
    }

    /// Fails if a path lacks an event of its camera, or has one of another.
    pub(super) fn check_events(&self, path: &str) -> Result<()> {
        if self.events.is_empty() || !self.model.settings.paths.contains_key(path) {
            return Ok(());
        }
        let server = self.machines.client(&self.contact(), Listener::Playback, Some(&self.machines.admin()))?;
        let page: Value = server.get(&format!("/events/search?path={path}&label=person"))?;
        let is_listed = |event: &LabelledFrame| items(&page["items"]).any(|item| item["id"] == event.id);
        let owed = self.ledger.owed_by(path);
        for event in self.events.iter().filter(|event| owed.contains(&event.frame)) {
            require(is_listed(event), || format!("{path} lacks the event {}", event.id))?;
        }
        let listed: Frames = self.events.iter().filter(|event| is_listed(event)).map(|event| event.frame).collect();
        self.ledger.check_cameras(path, &listed).map_err(|why| format!("by its events, {why}"))
    }
}
