//! The steps after which everything must be as before. They need no model: the usual verdict then checks links, logins,
//! access and recording.

use serde_json::{Value, json};

use super::site::{DrillSite, items, require, text};
use crate::experiment::Result;

impl DrillSite<'_> {
    pub(super) fn round_trip(&mut self, node: &str) -> Result<()> {
        let before = self.stated_settings(node)?;
        let revision = self.revision()?;
        for keys in ["global", "pathdefaults"] {
            let shown = self.machines.get(node, &format!("/v3/config/{keys}/get"))?;
            self.send(node, &format!("PATCH /v3/config/{keys}/patch"), &shown)?;
        }
        for path in items(&self.machines.get(node, "/v3/config/paths/list")?["items"]) {
            self.send(node, &format!("POST /v3/config/paths/replace/{}", text(&path["name"])), path)?;
        }
        self.require_settings(node, &before, "sending back what the API shows")?;
        let file = self.cli(node, "config export")?;
        self.machines.write("export.yml", &file)?;
        self.cli(node, "config import ../export.yml --yes")?;
        self.require_settings(node, &before, "importing an export")?;
        require(self.revision()? == revision, || "a round trip has made a revision".into())
    }

    pub(super) fn undo(&mut self, node: &str, path: &str) -> Result<()> {
        let before = self.stated_settings(node)?;
        let revision = self.machines.get(node, "/cluster/config")?["revision"].take();
        self.send(node, &format!("PATCH /v3/config/paths/patch/{path}"), &json!({"maxReaders": 1000}))?;
        self.cli(node, &format!("config rollback {revision} --yes"))?;
        self.require_settings(node, &before, "a change and its rollback")
    }

    /// The keys that are set.
    fn stated_settings(&self, node: &str) -> Result<Value> {
        let revision = self.machines.get(node, "/cluster/config")?["revision"].take();
        Ok(self.machines.get(node, &format!("/cluster/config/revisions/{revision}"))?["says"].take())
    }

    fn require_settings(&self, node: &str, before: &Value, after_what: &str) -> Result<()> {
        let now = self.stated_settings(node)?;
        require(now == *before, || format!("after {after_what}, the settings are {now}, and not {before}"))
    }
}
