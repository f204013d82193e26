//! Finds video that becomes or stays visible although no permission says so: through a rendition, or as the footage of a
//! name whose entry is gone.

use std::collections::{BTreeMap, BTreeSet};

use weft_base::text::sanitize;
use weft_proto::id::PathName;

use super::{ChangeEffect, EffectKind, PlanSide};
use crate::change::edit::Edit;
use crate::change::names::{name_after, name_before};
use crate::settings::auth::{Access, AccessRule, Action};
use crate::settings::paths::plain_name;
use crate::syntax::network::{PRIVATE_CLIENT, UNKNOWN_CLIENT};

/// Somebody who may have access.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum VideoViewer<'a> {
    Anybody,
    User(&'a str),
    /// A user with a hashed name, by its revision.
    Hashed(u64),
    /// All who have a read link to this path.
    Link(&'a PathName),
}

/// The read access to all paths, before or after a change.
struct VideoAccess<'a> {
    side: PlanSide<'a>,
    rules: BTreeMap<VideoViewer<'a>, Vec<&'a AccessRule>>,
}

pub(super) fn rendition_effects(sides: [PlanSide<'_>; 2], edit: Option<&Edit>) -> Vec<ChangeEffect> {
    if sides.iter().all(|side| side.config.paths.rendition_paths().is_empty()) {
        return Vec::new();
    }
    let [before, after] = sides.map(VideoAccess::of);
    let renames = edit.map(Edit::renames).unwrap_or_default();
    let affected = edit.and_then(Edit::affected_paths);
    let all = || sides.iter().flat_map(|side| side.config.paths.rendition_paths().keys()).map(String::as_str);
    let mut found = BTreeMap::<_, BTreeSet<&PathName>>::new();
    for &viewer in before.rules.keys().chain(after.rules.keys()).collect::<BTreeSet<_>>() {
        // A link to a camera is meant to include its renditions.
        let has_same_rules =
            before.rules.get(&viewer) == after.rules.get(&viewer) || matches!(viewer, VideoViewer::Link(_));
        let entries: BTreeSet<&str> = match &affected {
            Some(names) if has_same_rules => names.iter().copied().collect(),
            _ => all().collect(),
        };
        for entry in entries {
            let old_name = name_before(&renames, entry);
            let new_name = name_after(&renames, entry);
            let had = before.through(viewer, old_name);
            let has = after.through(viewer, new_name);
            let is_gained = |target: &&PathName| {
                let earlier = had.iter().find(|it| name_after(&renames, it.as_str()) == target.as_str());
                !after.reads(viewer, target) && earlier.is_none_or(|earlier| before.reads(viewer, earlier))
            };
            let is_moved_link = matches!(viewer, VideoViewer::Link(_)) && old_name != new_name;
            for target in has.iter().filter(is_gained).filter(|_| !is_moved_link) {
                found.entry((EffectKind::RenditionOpened, viewer, new_name)).or_default().insert(target);
            }
            if !after.sees(viewer, new_name) {
                let is_left = |target: &&PathName| {
                    let [had_entry, has_entry] = sides.map(|side| side.shared.paths.contains_key(target.as_str()));
                    (has_entry || !had_entry) && after.is_served(target) && after.permits(viewer, target)
                };
                for target in had.iter().filter(is_left) {
                    found.entry((EffectKind::RenditionLeft, viewer, old_name)).or_default().insert(target);
                }
            }
        }
    }
    found.into_iter().filter_map(|((kind, viewer, entry), targets)| describe(kind, viewer, entry, targets)).collect()
}

fn describe(
    kind: EffectKind,
    viewer: VideoViewer<'_>,
    entry: &str,
    targets: BTreeSet<&PathName>,
) -> Option<ChangeEffect> {
    let (subject, user) = match viewer {
        VideoViewer::Anybody => ("anybody without a login".to_owned(), Some("any")),
        VideoViewer::User(name) => (format!("the user `{}`", sanitize(name)), Some(name)),
        VideoViewer::Hashed(_) => ("a user with a hashed name".to_owned(), None),
        VideoViewer::Link(path) => (format!("a read link to `{path}`"), None),
    };
    let camera = sanitize(entry);
    let effect = ChangeEffect::on_paths(kind, targets, |names| match kind {
        EffectKind::RenditionOpened => format!("{subject} gets the video of {names}, as a rendition of `{camera}`"),
        _ => format!("{subject} no longer gets `{camera}`, but still gets its rendition {names}"),
    })?;
    Some(ChangeEffect { user: user.map(str::to_owned), path: Some(entry.to_owned()), ..effect })
}

impl<'a> VideoAccess<'a> {
    fn of(side: PlanSide<'a>) -> Self {
        let auth = &side.config.auth;
        let mut rules = BTreeMap::from([(VideoViewer::Anybody, auth.anonymous.iter().collect::<Vec<_>>())]);
        for user in auth.users() {
            let viewer = user.name.plain().map_or(VideoViewer::Hashed(user.revision), VideoViewer::User);
            rules.entry(viewer).or_default().push(&user.rule);
        }
        let links = side.records.links.iter().filter(|link| link.action == Action::Read && !link.time_left().is_zero());
        rules.extend(links.map(|link| (VideoViewer::Link(&link.path), Vec::new())));
        Self { side, rules }
    }

    /// The other paths whose video a viewer gets by reading an entry.
    fn through(&self, viewer: VideoViewer<'_>, entry: &str) -> &'a [PathName] {
        let targets = self.side.config.paths.rendition_paths().get(entry);
        targets.filter(|_| self.sees(viewer, entry)).map_or(&[], Vec::as_slice)
    }

    /// Whether an entry is in use, and the viewer may read it. Any permission may cover some name of a pattern.
    fn sees(&self, viewer: VideoViewer<'_>, entry: &str) -> bool {
        let may_read = match plain_name(entry) {
            Some(path) => self.permits(viewer, &path),
            None => self.rules.get(&viewer).is_some_and(|rules| rules.iter().any(|rule| rule.mentions(Action::Read))),
        };
        may_read && self.is_enabled(entry)
    }

    /// Whether the viewer may read a path by its own permission, or like everybody.
    fn reads(&self, viewer: VideoViewer<'_>, path: &PathName) -> bool {
        let access = Access { action: Action::Read, path: Some(path), address: PRIVATE_CLIENT };
        self.permits(viewer, path) || self.side.config.auth.allows_anonymous(&access)
    }

    fn permits(&self, viewer: VideoViewer<'_>, path: &PathName) -> bool {
        let Some(rules) = self.rules.get(&viewer) else { return false };
        let mut permissions = rules.iter().flat_map(|rule| &rule.permissions);
        viewer == VideoViewer::Link(path) || permissions.any(|one| one.action == Action::Read && one.covers(path))
    }

    fn is_served(&self, path: &PathName) -> bool {
        self.side.config.paths.record(path).is_some_and(|(entry, _)| self.is_enabled(entry))
    }

    fn is_enabled(&self, entry: &str) -> bool {
        let shared = self.side.shared;
        shared.paths.get(entry).is_some_and(|keys| {
            keys.values().get("disabled").or_else(|| shared.path_defaults.get("disabled")).is_none_or(|it| it != true)
        })
    }
}

/// Warns of names whose `readUser` or `readIPs` goes with their entry, while their footage stays.
pub(super) fn footage_effect([before, after]: [PlanSide<'_>; 2], edit: Option<&Edit>) -> Option<ChangeEffect> {
    let names = edit.and_then(Edit::paths).unwrap_or_else(|| before.shared.changed_paths(after.shared).collect());
    let is_gone = |name: &&str| before.shared.paths.contains_key(*name) && !after.shared.paths.contains_key(*name);
    let is_opened = |path: &PathName| {
        [PRIVATE_CLIENT, UNKNOWN_CLIENT].into_iter().any(|address| {
            let access = Access { action: Action::Playback, path: Some(path), address };
            !before.config.auth.allows_anonymous(&access) && after.config.auth.allows_anonymous(&access)
        })
    };
    let opened = names.into_iter().filter(is_gone).filter_map(plain_name).filter(is_opened);
    ChangeEffect::on_paths(EffectKind::FootageOpened, opened, |names| {
        format!(
            "anybody without a login can now play the recordings of {names}, if there are any: to keep them closed, \
             keep the entry with `disabled: yes`"
        )
    })
}
