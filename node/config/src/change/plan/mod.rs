//! Works out what a change does to users, access, links and retentions, and which paths will not follow a new default.
//!
//! Every way of making a change shows this plan, together with the effects on footage that the nodes report. Performs no I/O.

mod access;
mod effect;
mod retention;
#[cfg(test)]
mod tests;
mod video;

use std::collections::{BTreeMap, BTreeSet};

use weft_base::text::{count, sanitize};

pub use self::effect::{ChangeEffect, EffectKind};
use super::edit::Edit;
use super::users;
use crate::keys::shared::SharedConfig;
use crate::keys::{self, Kind};
use crate::records::Records;
use crate::settings::model::Config;

/// The most effects of one kind. An import can have any number.
const EFFECTS_MAX: usize = 100;

/// The configuration before or after a change.
#[derive(Clone, Copy)]
pub(crate) struct PlanSide<'a> {
    pub(crate) shared: &'a SharedConfig,
    pub(crate) records: &'a Records,
    pub(crate) config: &'a Config,
}

/// Lists the effects of an `edit`, or of a changed file. For an edit of some paths, it looks at no others.
pub(crate) fn plan(sides: [PlanSide<'_>; 2], edit: Option<&Edit>) -> Vec<ChangeEffect> {
    let [before, after] = sides.map(|side| side.shared);
    let mut effects = access::effects(before, after, edit);
    if let Some(Edit::Rollback(..)) = edit {
        // Every other change names the paths that it removes, or has a file that shows them.
        let is_renamed = |name: &str| sides[1].records.renames.iter().any(|rename| rename.from == name);
        let removed = before.changed_paths(after).filter(|name| !after.paths.contains_key(*name) && !is_renamed(name));
        effects.extend(ChangeEffect::on_paths(EffectKind::PathRemoved, removed, |names| format!("it removes {names}")));
    }
    effects.extend(video::rendition_effects(sides, edit));
    effects.extend(video::footage_effect(sides, edit));
    effects.extend(link_effects(sides));
    effects.extend(login_effects(sides.map(|side| side.records)));
    effects.extend(overridden_defaults(before, after));
    effects.extend(retention::effects(sides.map(|side| &side.config.paths), edit));
    effects.sort_by_key(|effect| effect.kind);
    let shorten = |same: &[ChangeEffect]| {
        let (listed, more) = same.split_at(same.len().min(EFFECTS_MAX));
        let rest = || ChangeEffect::new(EffectKind::More, format!("and {} more like that", more.len()));
        listed.iter().cloned().chain((!more.is_empty()).then(rest)).collect::<Vec<_>>()
    };
    effects.chunk_by(|a, b| a.kind == b.kind).flat_map(shorten).collect()
}

fn link_effects([before, after]: [PlanSide<'_>; 2]) -> Vec<ChangeEffect> {
    let is_added = |name: &str| after.shared.paths.contains_key(name) && !before.shared.paths.contains_key(name);
    let remaining: BTreeMap<_, _> = after.records.links.iter().map(|link| (link.id, link.path.clone())).collect();
    let mut effects = Vec::new();
    for link in before.records.links.iter().filter(|link| !link.time_left().is_zero()) {
        let (kind, path, fate) = match remaining.get(&link.id) {
            Some(path) if *path == link.path && is_added(path.as_str()) => {
                (EffectKind::PathCovered, path, "exists already, and opens the new path".to_owned())
            }
            Some(path) if *path == link.path => continue,
            Some(path) => (EffectKind::LinkMoved, path, format!("moves to `{path}`")),
            None => (EffectKind::LinkEnded, &link.path, "ends".to_owned()),
        };
        let action = link.action.as_str();
        let note = if link.note.is_empty() { String::new() } else { format!(" ({})", sanitize(&link.note)) };
        let subject = match link.is_stream_key() {
            true => format!("the stream key of `{}`", link.path),
            false => format!("a {action} link to `{}`{note}", link.path),
        };
        effects.push(ChangeEffect {
            actions: vec![action.to_owned()],
            path: Some(path.to_string()),
            link: Some(link.id.to_string()),
            ..ChangeEffect::new(kind, format!("{subject} {fate}"))
        });
    }
    effects
}

fn login_effects([before, after]: [&Records; 2]) -> Vec<ChangeEffect> {
    let remaining: BTreeSet<_> = after.logins.iter().map(|login| login.id).collect();
    let mut ended = BTreeMap::<&str, usize>::new();
    for login in before.logins.iter().filter(|login| !remaining.contains(&login.id)) {
        *ended.entry(&login.user).or_default() += 1;
    }
    let effect = |(user, logins): (&str, usize)| {
        let text = format!("{} loses {}", users::describe(user), count(logins, "saved login"));
        ChangeEffect { user: Some(user.to_owned()), ..ChangeEffect::new(EffectKind::LoginEnded, text) }
    };
    ended.into_iter().map(effect).collect()
}

fn overridden_defaults(before: &SharedConfig, after: &SharedConfig) -> Vec<ChangeEffect> {
    let mut effects = Vec::new();
    for (key, default) in
        after.path_defaults.iter().filter(|(key, value)| before.path_defaults.get(*key) != Some(value))
    {
        // A path with the same value is listed too if that may be a secret, or the plan would confirm a guess.
        let is_public = keys::PATH.find(key).is_some_and(|key| matches!(key.kind, Kind::Duration(..)));
        let is_other = |own: &serde_json::Value| own != default || !is_public && (own.is_string() || own.is_array());
        let exceptions = after
            .paths
            .iter()
            .filter(|(_, keys)| keys.text().contains(key) && keys.values().get(key).is_some_and(is_other));
        let names: Vec<_> = exceptions.map(|(name, _)| name).collect();
        let paths = count(names.len(), "path");
        let sentence =
            |names: &str| format!("the new `{key}` does not apply to {paths} with a setting for it: {names}");
        let effect = ChangeEffect::on_paths(EffectKind::DefaultOverridden, names, sentence);
        effects.extend(effect.map(|effect| ChangeEffect { key: Some(key.clone()), ..effect }));
    }
    effects
}
