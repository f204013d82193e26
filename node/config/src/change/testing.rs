//! A node without a network, which stores and applies changes as a real one does.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::Value as Json;
use tempfile::TempDir;
use uuid::Uuid;
use weft_proto::id::PathName;

use super::users;
use crate::auth::{AccessLink, Action, LinkEdit, LoginEdit, SavedLogin};
use crate::*;

pub(super) struct TestNode {
    pub(super) config: Arc<EffectiveConfig>,
    /// The revisions that are not minor.
    pub(super) history: Vec<Document>,
    pub(super) is_whole: bool,
    source: LoadSource,
    folder: TempDir,
}

pub(super) fn fields(value: &Json) -> EditFields {
    value.as_object().unwrap().clone()
}

impl TestNode {
    pub(super) fn new(file: &(impl ToString + ?Sized)) -> Self {
        Self::start(&file.to_string(), &[]).unwrap_or_else(|errors| panic!("{errors}"))
    }

    /// A setting whose name is in capitals is a variable, and any other is a flag.
    pub(super) fn start(file: &str, settings: &[(&str, &str)]) -> Result<Self, ConfigErrors> {
        let folder = tempfile::tempdir().unwrap();
        let mut source = LoadSource::file(folder.path().join("weft.yml"));
        for (name, value) in settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())) {
            if name.starts_with("WEFT_") {
                source.environment.push((name, value));
            } else {
                source.overrides.push(Override { flag: "--set".into(), change: OverrideValue::Set(name, value) });
            }
        }
        let config = Arc::new(EffectiveConfig::of(load(&folder, &source, file)?, 0, Document::default()));
        Ok(Self { config, history: vec![Document::default()], is_whole: false, source, folder })
    }

    /// The configuration after a restart with this file and this stored revision.
    pub(super) fn restarted(&self, file: &(impl ToString + ?Sized), document: &Document) -> Arc<EffectiveConfig> {
        let local = load(&self.folder, &self.source, &file.to_string()).unwrap_or_else(|errors| panic!("{errors}"));
        Arc::new(EffectiveConfig::of(local, self.config.revision, Document::parse(&document.text()).unwrap()))
    }

    /// Returns the plan.
    pub(super) fn apply(&mut self, edit: &Edit) -> Result<Vec<ChangeEffect>, EditError> {
        let mut draft = Draft::new(self.config.clone());
        let effects = draft.accept_with_plan(draft.prepare(edit)?, edit)?.plan;
        let text = draft.document(self.is_whole, RevisionInfo::default()).text();
        let document = Document::parse(&text).unwrap();
        if !document.repeats(&self.config.document) {
            self.history.extend((!document.minor).then(|| document.clone()));
            let next = self.config.followed_by(self.config.revision + 1, document, Some(draft.touched().clone()));
            self.config = Arc::new(next);
        }
        Ok(effects)
    }

    pub(super) fn reload(&mut self, file: &(impl ToString + ?Sized)) -> Vec<ChangeEffect> {
        let next = self.restarted(file, &self.config.document);
        let effects = next.plan_since(&self.config);
        self.config = next;
        if Draft::needs_settling(&self.config).unwrap() {
            self.apply(&Edit::Settle).unwrap();
        }
        effects
    }

    pub(super) fn import(&mut self, text: &str, merges: bool) -> Result<Vec<ChangeEffect>, EditError> {
        let imported = self.config.import(ImportFile { name: "next.yml", text, merges }, &[])?;
        self.apply(&Edit::Import("next.yml".into(), imported.shared))
    }

    pub(super) fn rollback(&self, at: usize) -> Edit {
        Edit::Rollback(0, self.history[at % self.history.len()].over(&self.config.local.shared).into())
    }

    pub(super) fn id(&self, name: &str) -> Uuid {
        users::shown(&self.config).into_iter().find(|(_, user)| user["user"] == name).unwrap_or_default().0
    }

    pub(super) fn share(&self, name: &str, action: Action, path: &str) -> Edit {
        let maker = self.config.config.auth.users().iter().find(|user| user.name.plain() == Some(name));
        let now = SystemTime::now();
        let (mut link, _) =
            AccessLink::new(action, PathName::new(path).unwrap(), now + Duration::from_secs(3600), maker);
        link.user = maker.map_or("", |_| name).into();
        Edit::Link(LinkEdit::Add(Box::new(link), now))
    }

    pub(super) fn save_login(&self, name: &str) -> Edit {
        let mut entries = self.config.config.auth.users().to_vec();
        entries.retain(|user| user.name.plain() == Some(name));
        Edit::Login(LoginEdit::Add(SavedLogin::new(name, &entries, String::new(), SystemTime::now()).0.into()))
    }

    /// Each user as `name:password`, sorted.
    pub(super) fn logins(&self) -> String {
        let login = |user: &Json| format!("{}:{}", users::name_of(user), user["pass"].as_str().unwrap_or_default());
        let mut logins: Vec<_> = users::stored(&self.config.shared.global).records().map(login).collect();
        logins.sort();
        logins.dedup();
        logins.join(" ")
    }
}

fn load(folder: &TempDir, source: &LoadSource, file: &str) -> Result<Arc<LocalConfig>, ConfigErrors> {
    std::fs::write(folder.path().join("weft.yml"), file).unwrap();
    Ok(Arc::new(LocalConfig::of(&Config::load(source)?)))
}
