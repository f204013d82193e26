//! The `renditions` key: other versions of a path's video, and the rules for them.
//!
//! A rendition is a video track of the path itself, the first video track of another path, a further profile of its
//! camera, or an output of `transcode`. The other path's own renditions do not count.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use weft_base::text::sanitize;
use weft_proto::id::PathName;
use weft_proto::limits::TRACKS_MAX;

use super::model::Config;
use super::rules::report;
use super::sources::is_onvif;
use super::transcode::{self, TranscodeProfile};
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;
use crate::limits::RENDITIONS_PER_PATH_MAX;
use crate::syntax::source_url;

pub(crate) const KEY: &str = crate::keys::RENDITIONS;

/// The name of a path's first video track, unless an entry gives it another.
const ORIGINAL: &str = "original";

/// One version of a path's video.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VideoRendition {
    /// Its name in URLs and in the API.
    pub name: String,
    /// The path that carries it.
    pub path: PathName,
    /// Its position among the video tracks of that path, from 0.
    pub track: u8,
    /// Set if it is transcoded.
    pub profile: Option<TranscodeProfile>,
}

/// An entry of `renditions`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenditionEntry {
    /// `name`, or empty to use the name of the path.
    name: String,
    /// `path` with its variables, or empty for a track.
    path: String,
    track: u8,
    /// `profile`: the position among the streams of an ONVIF camera, from 2.
    camera_profile: Option<u8>,
    profile: Option<TranscodeProfile>,
}

impl VideoRendition {
    /// Whether its timestamps are those of `path`, whose rendition it is.
    pub fn has_time_of(&self, path: &PathName) -> bool {
        self.path == *path || self.profile.is_some()
    }

    /// Whether it is only for readers that cannot take the original.
    pub fn is_fallback(&self) -> bool {
        self.profile.as_ref().is_some_and(TranscodeProfile::is_fallback)
    }
}

impl RenditionEntry {
    /// Reads a path's entries, and adds the original if they do not name it. Transcoded outputs follow the first.
    pub(crate) fn list(keys: &KeySet) -> Result<Vec<Self>, String> {
        let records = if keys.is_set(KEY) { keys.records(KEY) } else { Default::default() };
        if records.len() > RENDITIONS_PER_PATH_MAX {
            return Err(format!("a path can have at most {RENDITIONS_PER_PATH_MAX} `renditions`"));
        }
        let numbered = |(number, record)| Self::of(record).map_err(|why| format!("entry {number} of `{KEY}` {why}"));
        let mut entries: Vec<Self> = (1..).zip(records.iter()).map(numbered).collect::<Result<_, _>>()?;
        let is_onvif = keys.is_set("source") && is_onvif(&keys.text("source"));
        if is_onvif && !keys.is_set(KEY) {
            entries.push(Self { name: "sub".to_owned(), camera_profile: Some(2), ..Self::default() });
        } else if !is_onvif && entries.iter().any(|entry| entry.camera_profile.is_some()) {
            return Err(format!("`profile` in `{KEY}` needs a `source` with onvif://"));
        }
        let original = Self { name: ORIGINAL.to_owned(), ..Self::default() };
        let profiles = TranscodeProfile::list(keys)?;
        if entries.len() + profiles.len() > 0 && !entries.iter().any(|entry| entry.has_source_of(&original)) {
            entries.insert(0, original);
        }
        let output = |it: TranscodeProfile| Self { name: it.name.clone(), profile: Some(it), ..Self::default() };
        let after_first = entries.len().min(1);
        entries.splice(after_first..after_first, profiles.into_iter().map(output));
        for (index, entry) in entries.iter().enumerate() {
            if entries[..index].iter().any(|earlier| earlier.label() == entry.label() || earlier.has_source_of(entry)) {
                return Err(format!(
                    "`{KEY}` and `transcode` have the name, path or track of `{}` twice",
                    entry.label()
                ));
            }
        }
        Ok(entries)
    }

    fn of(record: &Json) -> Result<Self, String> {
        let text = |field: &str| record[field].as_str().unwrap_or_default().to_owned();
        let (name, path) = (text("name"), text("path"));
        let number = |field: &str, least: u64, note: &str| {
            let number = record[field].as_u64().filter(|number| (least..=TRACKS_MAX as u64).contains(number));
            number.map(|number| number as u8).ok_or(format!("expects a `{field}` from {least} to {TRACKS_MAX}{note}"))
        };
        let (track, camera_profile) = match (path.is_empty(), record["track"].is_null(), record["profile"].is_null()) {
            (false, true, true) => (0, None),
            (true, false, true) => (number("track", 1, ", counting only video")? - 1, None),
            (true, true, false) => (0, Some(number("profile", 2, "")?)),
            _ => return Err("needs either `path` or `track`, or the `profile` of an ONVIF camera".to_owned()),
        };
        if path.is_empty() && name.is_empty() {
            return Err("needs a `name`, such as `low`".to_owned());
        }
        if !name.is_empty() && PathName::new(&name).is_err() {
            return Err("expects a `name` of letters, digits, `_`, `-` and `.`".to_owned());
        }
        if !path.is_empty() {
            let sample = source_url::with_path(&path, "a", &vec!["a".to_owned(); 99]).unwrap_or_default();
            PathName::new(&sample).map_err(|error| format!("has an invalid `path`: {error}"))?;
        }
        Ok(Self { name, path, track, camera_profile, profile: None })
    }

    fn label(&self) -> &str {
        if self.name.is_empty() { &self.path } else { &self.name }
    }

    fn has_source_of(&self, other: &Self) -> bool {
        (&self.path, self.track, self.camera_profile, &self.profile)
            == (&other.path, other.track, other.camera_profile, &other.profile)
    }

    /// The number of the camera's profile, if it is one.
    pub(crate) const fn camera_profile(&self) -> Option<u8> {
        self.camera_profile
    }

    /// Its profile, if it is transcoded.
    pub(crate) const fn profile(&self) -> Option<&TranscodeProfile> {
        self.profile.as_ref()
    }

    /// The other path, unless it depends on the name that is read.
    pub(crate) fn fixed_path(&self) -> Option<PathName> {
        PathName::new(&self.path).ok()
    }
}

/// The entry that `recordRendition` or a forward's `rendition` names; `None` if the value is empty.
pub(crate) fn named_entry(keys: &KeySet, name: &str) -> Result<Option<RenditionEntry>, String> {
    if name.is_empty() {
        return Ok(None);
    }
    let found = RenditionEntry::list(keys).unwrap_or_default().into_iter().find(|entry| entry.label() == name);
    found.map(Some).ok_or_else(|| format!("names `{}`, which is not in `{KEY}`", sanitize(name)))
}

/// The video track that is recorded; `None` for all.
pub(crate) fn recorded_track(keys: &KeySet) -> Result<Option<u8>, String> {
    let name = if keys.is_set("recordRendition") { keys.text("recordRendition") } else { String::new() };
    match named_entry(keys, &name)? {
        Some(entry) if entry.profile.is_some() => Err("names a transcoded output, which cannot be recorded".to_owned()),
        Some(entry) if entry.camera_profile.is_some() => {
            Err("names a profile of the camera: record it as a path of its own, with `?profile=` in `source`"
                .to_owned())
        }
        Some(entry) if !entry.path.is_empty() => {
            Err(format!("names the path `{}`: set `record` on that path instead", entry.path))
        }
        entry => Ok(entry.map(|entry| entry.track)),
    }
}

impl Config {
    /// A path's renditions, best first. Empty if it names none, or is disabled.
    pub fn renditions(&self, path: &PathName) -> Vec<VideoRendition> {
        match self.path(path) {
            Some((_, config)) if !config.is_disabled => self.listed_renditions(path),
            _ => Vec::new(),
        }
    }

    /// The renditions that a path names, even while it is disabled.
    pub fn listed_renditions(&self, path: &PathName) -> Vec<VideoRendition> {
        let entries = self.path(path).into_iter().flat_map(|(_, config)| &config.renditions);
        entries.filter_map(|entry| self.rendition(path, entry)).collect()
    }

    /// Expands one of a path's entries.
    pub fn rendition(&self, path: &PathName, entry: &RenditionEntry) -> Option<VideoRendition> {
        let path = match entry.path.as_str() {
            "" if entry.profile.is_some() => path.transcoded(&entry.name)?,
            "" if let Some(number) = entry.camera_profile => path.profile(number)?,
            "" => path.clone(),
            other => {
                let groups = self.paths.groups(self.path(path)?.0, path);
                PathName::new(&source_url::with_path(other, path.as_str(), &groups)?).ok()?
            }
        };
        let name = if entry.name.is_empty() { path.to_string() } else { entry.name.clone() };
        Some(VideoRendition { name, path, track: entry.track, profile: entry.profile.clone() })
    }

    /// The best transcoded output of a path, for a reader that cannot take its video.
    pub fn transcoded_fallback(&self, path: &PathName) -> Option<VideoRendition> {
        self.rendition(path, self.path(path)?.1.renditions.iter().find(|entry| entry.profile.is_some())?)
    }

    /// The profile that makes the path of a transcoded output.
    pub fn transcode_profile(&self, output: &PathName) -> Option<&TranscodeProfile> {
        let (original, name) = output.split_transcoded()?;
        self.path(&original)?.1.renditions.iter().filter_map(RenditionEntry::profile).find(|it| it.name == name)
    }
}

/// Reports invalid entries.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    for (name, _) in config.paths.iter() {
        let keys = KeySet::of_path(layers, name);
        let violation = match (RenditionEntry::list(&keys), recorded_track(&keys)) {
            (Err(mistake), _) if TranscodeProfile::list(&keys).is_err() => {
                Violation::error(&[transcode::KEY], format!("path `{name}`: {mistake}"))
            }
            (Err(mistake), _) => Violation::error(&[KEY, transcode::KEY], format!("path `{name}`: {mistake}")),
            (_, Err(why)) => Violation::error(&["recordRendition"], format!("path `{name}`: `recordRendition` {why}")),
            _ => continue,
        };
        report(layers, Some(name), violation);
    }
}

/// Reports missing paths and cycles. `config` must have all paths; `changed` names those to look at, if not all.
pub(crate) fn check_targets(layers: &mut Layers, config: &Config, changed: Option<&[&str]>) {
    // An edge knows only some of the paths.
    if layers.edge.is_some() {
        return;
    }
    let references = config.paths.rendition_paths();
    // Any entry may have referred to a path that is gone.
    let selected: Vec<_> = match changed.filter(|names| names.iter().all(|name| config.paths.has_entry(name))) {
        Some(names) => names.iter().filter_map(|name| references.get_key_value(*name)).collect(),
        None => references.iter().collect(),
    };
    for (name, targets) in selected {
        let mistake = match targets.iter().find(|target| config.paths.record(target).is_none()) {
            Some(missing) => format!("lists `{missing}`, which is not in `paths`"),
            None if leads_back(config, name, targets) => "forms a cycle: set it only on the main path".to_owned(),
            None => continue,
        };
        report(layers, Some(name), Violation::error(&[KEY], format!("path `{name}`: `{KEY}` {mistake}")));
    }
}

/// Whether following the renditions of `targets` reaches the entry `name`.
fn leads_back(config: &Config, name: &str, targets: &[PathName]) -> bool {
    let (mut open, mut seen): (Vec<&PathName>, _) = (targets.iter().collect(), BTreeSet::new());
    while let Some(target) = open.pop() {
        let Some((entry, _)) = config.paths.record(target) else { continue };
        if entry == name {
            return true;
        }
        if seen.insert(entry) {
            open.extend(config.paths.rendition_paths().get(entry).into_iter().flatten());
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::testing::config;
    use crate::{Document, Draft, Edit, EffectiveConfig, LocalConfig, Secrets, load};

    fn listed(yaml: &str, path: &str) -> Vec<String> {
        let renditions = config(yaml).renditions(&PathName::new(path).unwrap());
        renditions.iter().map(|it| format!("{}={}#{}", it.name, it.path, it.track)).collect()
    }

    #[test]
    fn entries_name_paths_and_tracks() {
        let short = "paths: {door: {renditions: [door-sub]}, door-sub: }";
        assert_eq!(listed(short, "door"), ["original=door#0", "door-sub=door-sub#0"]);
        assert!(listed(short, "door-sub").is_empty());
        let lowest_first = "paths: {a: {renditions: [{name: high, track: 2}, {name: low, track: 1}]}}";
        assert_eq!(listed(lowest_first, "a"), ["high=a#1", "low=a#0"]);
        let pattern = "paths: {'~^(cam.)$': {renditions: [{name: sub, path: $G1/sub}]}, all_others: }";
        assert_eq!(listed(pattern, "cam7"), ["original=cam7#0", "sub=cam7/sub#0"]);
        assert!(listed("paths: {a: {renditions: [b], disabled: yes}, b: }", "a").is_empty());
    }

    #[test]
    fn camera_profiles_are_hidden_paths() {
        let paths = "paths: {a: {source: 'onvif://h', record: yes, sourceNodes: [n]}, b: {source: 'onvif://h', renditions: []}, \
                     c: {source: 'onvif://h', renditions: [{name: low, profile: 3}]}, all_others: }";
        assert_eq!(listed(paths, "a"), ["original=a#0", "sub=a/.profile/2#0"]);
        assert_eq!((listed(paths, "b").len(), listed(paths, "c").pop().unwrap()), (0, "low=c/.profile/3#0".into()));
        let config = config(paths);
        let find = |name| config.path(&PathName::new(name).unwrap()).map(|(_, path)| path);
        let sub = find("a/.profile/2").unwrap();
        assert!(sub.on_demand().is_some() && !sub.record.enabled && sub.source_nodes == ["n"]);
        assert!(!find("a/.talk").unwrap().override_publisher);
        for name in ["a/.profile/3", "a/.profile/2/.talk", "a/.talk/.profile/2", "other/.talk", "other/.profile/2"] {
            assert!(find(name).is_none(), "{name}");
        }
    }

    #[test]
    fn mistakes_are_explained() {
        for (paths, expected) in [
            ("a: {renditions: [{name: low, profile: 2}]}", "needs a `source` with onvif://"),
            ("a: {renditions: [b]}", "lists `b`, which is not in `paths`"),
            ("a: {renditions: [a]}", "forms a cycle"),
            ("a: {renditions: [b]}, b: {renditions: [c]}, c: {renditions: [a]}", "forms a cycle"),
            ("all_others: {renditions: [sub]}", "forms a cycle"),
            ("a: {renditions: [b, b]}, b: ", "twice"),
            ("a: {renditions: [{name: original, track: 2}]}", "twice"),
            ("a: {renditions: [{track: 2}]}", "needs a `name`"),
            ("a: {renditions: [{name: x, track: low}]}", "expects a `track` from 1"),
            ("a: {renditions: [{name: x}]}", "either `path` or `track`"),
            ("a: {renditions: [{name: 'x y', track: 2}]}", "expects a `name`"),
            ("a: {renditions: ['rtsp://camera/sub']}", "invalid `path`"),
            ("a: {recordRendition: low}", "not in `renditions`"),
            ("a: {renditions: [b], recordRendition: b}, b: ", "set `record` on that path instead"),
        ] {
            let errors = load::text("weft.yml", &format!("paths: {{{paths}}}")).map(drop).expect_err(paths).to_string();
            assert!(errors.contains(expected), "{paths}: {errors}");
        }
    }

    #[test]
    fn edits_keep_references_valid() {
        let loaded = load::text("weft.yml", "paths: {a: {renditions: [b, {name: low, track: 2}]}, b: }").unwrap();
        let base = Arc::new(EffectiveConfig::of(Arc::new(LocalConfig::of(&loaded)), 0, Document::default()));
        let apply = |edit: Edit| {
            let mut draft = Draft::new(base.clone());
            draft.accept(draft.prepare(&edit).unwrap()).map(|_| draft.differences().len()).map_err(|it| it.to_string())
        };
        let set = |path: &str, list: Json| Edit::PatchPath(path.into(), [(KEY.to_owned(), list)].into_iter().collect());
        assert!(apply(Edit::DeletePath("b".into())).unwrap_err().contains("lists `b`"));
        assert!(apply(set("b", json!(["a"]))).unwrap_err().contains("cycle"));
        assert!(apply(Edit::DeletePath("a".into())).is_ok());
        let shown = base.shown_path("a", Secrets::Redacted).unwrap()[KEY].clone();
        assert_eq!(apply(set("a", shown)), Ok(0), "what the API shows can be written back");
    }
}
