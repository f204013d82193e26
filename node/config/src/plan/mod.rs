//! Works out what a change does to users, access and links, and which paths will not follow a new default.
//!
//! Every way of making a change shows this plan. Performs no I/O.

mod access;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use weft_base::text::{count, sanitize};

use super::auth::stored_links;
use super::edit::Edit;
use super::shared::SharedConfig;

/// The most effects of one kind. An import can have any number.
const EFFECTS_MAX: usize = 100;

/// The most paths that a sentence names.
const NAMED_MAX: usize = 10;

/// One consequence of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ChangeEffect {
    /// The kind of effect.
    pub kind: EffectKind,
    /// The user, unless the name is hashed. `any` stands for clients without credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The actions of a permission or a link.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<String>,
    /// A name, or a pattern as in a permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The addresses to which a permission is limited, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ips: Option<String>,
    /// The id of a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// The same as a sentence.
    pub text: String,
}

/// The kinds of [`ChangeEffect`], in the order of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum EffectKind {
    /// A user is added.
    UserAdded,
    /// A user is removed.
    UserRemoved,
    /// A user gets another password.
    PasswordChanged,
    /// A user is admitted with any password.
    PasswordRemoved,
    /// A user gets a permission.
    AccessGained,
    /// A user loses a permission.
    AccessLost,
    /// A permission that exists already covers a new or renamed path.
    PathCovered,
    /// A permission no longer covers a renamed path.
    PathUncovered,
    /// A link ends for good.
    LinkEnded,
    /// A link follows a renamed path.
    LinkMoved,
    /// Paths keep their own value of a key whose default changes.
    DefaultOverridden,
    /// Further effects of the kind before it are not listed.
    More,
}

impl ChangeEffect {
    const fn new(kind: EffectKind, text: String) -> Self {
        Self { kind, user: None, actions: Vec::new(), path: None, ips: None, link: None, text }
    }
}

/// Lists the effects of an `edit`, or of a changed file. For an edit of some paths, it looks at no others.
pub(crate) fn plan(before: &SharedConfig, after: &SharedConfig, edit: Option<&Edit>) -> Vec<ChangeEffect> {
    let mut effects = access::effects(before, after, edit);
    effects.extend(link_effects(before, after));
    effects.extend(overridden_defaults(before, after));
    effects.sort_by_key(|effect| effect.kind);
    let shorten = |same: &[ChangeEffect]| {
        let (listed, more) = same.split_at(same.len().min(EFFECTS_MAX));
        let rest = || ChangeEffect::new(EffectKind::More, format!("and {} more like that", more.len()));
        listed.iter().cloned().chain((!more.is_empty()).then(rest)).collect::<Vec<_>>()
    };
    effects.chunk_by(|a, b| a.kind == b.kind).flat_map(shorten).collect()
}

fn link_effects(before: &SharedConfig, after: &SharedConfig) -> Vec<ChangeEffect> {
    let remaining: BTreeMap<_, _> = stored_links(&after.global).into_iter().map(|link| (link.id, link.path)).collect();
    let mut effects = Vec::new();
    for link in stored_links(&before.global).into_iter().filter(|link| !link.time_left().is_zero()) {
        let (kind, path, fate) = match remaining.get(&link.id) {
            Some(path) if *path == link.path => continue,
            Some(path) => (EffectKind::LinkMoved, path, format!("moves to `{path}`")),
            None => (EffectKind::LinkEnded, &link.path, "ends".to_owned()),
        };
        let action = link.action.as_str();
        let note = if link.note.is_empty() { String::new() } else { format!(" ({})", sanitize(&link.note)) };
        effects.push(ChangeEffect {
            actions: vec![action.to_owned()],
            path: Some(path.to_string()),
            link: Some(link.id.to_string()),
            ..ChangeEffect::new(kind, format!("a {action} link to `{}`{note} {fate}", link.path))
        });
    }
    effects
}

fn overridden_defaults(before: &SharedConfig, after: &SharedConfig) -> Vec<ChangeEffect> {
    let mut effects = Vec::new();
    for (key, default) in
        after.path_defaults.iter().filter(|(key, value)| before.path_defaults.get(*key) != Some(value))
    {
        // A path with the same value is listed too if that may be a secret, or the plan would confirm a guess.
        let is_other = |own: &serde_json::Value| own != default || own.is_string() || own.is_array();
        let exceptions = after
            .paths
            .iter()
            .filter(|(_, keys)| keys.text().contains(key) && keys.values().get(key).is_some_and(is_other));
        let names: Vec<_> = exceptions.map(|(name, _)| name).collect();
        if !names.is_empty() {
            let named: Vec<_> = names.iter().take(NAMED_MAX).map(|name| format!("`{}`", sanitize(name))).collect();
            let rest = if names.len() > NAMED_MAX { ", …" } else { "" };
            let paths = count(names.len(), "path");
            let text =
                format!("the new `{key}` does not apply to {paths} with a setting for it: {}{rest}", named.join(", "));
            effects.push(ChangeEffect::new(EffectKind::DefaultOverridden, text));
        }
    }
    effects
}
