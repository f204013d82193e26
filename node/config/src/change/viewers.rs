//! Finds everybody who may see a camera. It cannot know what an endpoint or a token allows.

use std::collections::BTreeSet;

use serde::Serialize;
use utoipa::ToSchema;
use weft_proto::id::PathName;

use super::effective::EffectiveConfig;
use crate::settings::auth::{AccessLink, AccessRule, Action};

/// A permission that shows a camera's video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct VideoPermission {
    /// `any` stands for clients without credentials. Null if the name is hashed.
    pub user: Option<String>,
    /// `read`, `playback`, or `api`, which shows snapshots and can grant the others.
    pub action: &'static str,
    /// The permission's `path`: a name, `~` and a pattern, or empty for all paths.
    pub path: String,
    /// The addresses to which it is limited.
    pub ips: Vec<String>,
}

impl EffectiveConfig {
    /// The names under which a camera's video is or was served: its own, its renditions, the paths whose rendition it is,
    /// and the earlier names of all those.
    pub fn paths_with_video_of(&self, camera: &PathName) -> BTreeSet<PathName> {
        let mut paths = self.live_paths_of(camera);
        let former: Vec<_> = paths.iter().flat_map(|path| self.config.paths.former_names(path)).cloned().collect();
        paths.extend(former);
        paths
    }

    /// The permissions and the links that show a camera's video.
    pub fn viewers_of(&self, camera: &PathName) -> (Vec<VideoPermission>, Vec<&AccessLink>) {
        let live = self.live_paths_of(camera);
        let recorded = self.paths_with_video_of(camera);
        let paths_for = |action| match action {
            Action::Read => Some(&live),
            Action::Playback => Some(&recorded),
            _ => None,
        };
        let auth = &self.config.auth;
        let anonymous = auth.anonymous.iter().map(|rule| (Some("any"), rule));
        let mut permissions = Vec::new();
        for (user, AccessRule { networks, permissions: all }) in
            anonymous.chain(auth.users().iter().map(|user| (user.name.plain(), &user.rule)))
        {
            let showing = all.iter().filter(|one| {
                one.action == Action::Api || paths_for(one.action).into_iter().flatten().any(|path| one.covers(path))
            });
            permissions.extend(showing.map(|one| VideoPermission {
                user: user.map(str::to_owned),
                action: one.action.as_str(),
                path: one.path_text(),
                ips: networks.iter().map(ToString::to_string).collect(),
            }));
        }
        let is_showing = |link: &&AccessLink| {
            !link.time_left().is_zero() && paths_for(link.action).is_some_and(|paths| paths.contains(&link.path))
        };
        (permissions, auth.links.iter().filter(is_showing).collect())
    }

    /// The paths that some entry names as a rendition.
    pub fn rendition_paths(&self) -> BTreeSet<&str> {
        self.config.paths.rendition_paths().values().flatten().map(PathName::as_str).collect()
    }

    fn live_paths_of(&self, camera: &PathName) -> BTreeSet<PathName> {
        let renditions = self.config.listed_renditions(camera).into_iter().map(|rendition| rendition.path);
        let originals = self.config.paths.rendition_paths().iter().filter(|(_, paths)| paths.contains(camera));
        let originals = originals.flat_map(|(name, _)| PathName::new(name));
        renditions.chain(originals).filter(|path| !path.is_companion()).chain([camera.clone()]).collect()
    }
}
