//! Groups the named ONVIF paths by their device, such as the channels of a recorder.

use rpds::RedBlackTreeSetSync;
use url::Url;
use weft_proto::id::PathName;

use super::sources::SourceConfig;
use crate::keys::stored_keys::{self, PathMap};
use crate::limits::DEVICE_PATHS_MAX;

/// The index in both directions. Copies share their entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeviceIndex {
    device_of: PathMap<String>,
    paths_of: PathMap<RedBlackTreeSetSync<PathName>>,
}

impl DeviceIndex {
    /// Notes a path's present source.
    pub(crate) fn set(&mut self, path: &PathName, source: Option<&SourceConfig>) {
        if let Some(old) = self.device_of.get(path.as_str()) {
            let rest = self.paths_of.get(old).map(|paths| paths.remove(path));
            stored_keys::set(&mut self.paths_of, old, rest.filter(|rest| !rest.is_empty()));
        }
        let device = source.and_then(|source| address(path, source));
        if let Some(new) = &device {
            let paths = self.paths_of.get(new).cloned().unwrap_or_default();
            self.paths_of.insert_mut(new.clone(), paths.insert(path.clone()));
        }
        stored_keys::set(&mut self.device_of, path.as_str(), device);
    }

    /// All paths of a path's device, in order.
    pub(crate) fn paths_with(&self, path: &PathName) -> Vec<PathName> {
        match self.device_of.get(path.as_str()).and_then(|device| self.paths_of.get(device)) {
            Some(paths) if paths.size() <= DEVICE_PATHS_MAX => paths.iter().cloned().collect(),
            _ => Vec::new(),
        }
    }
}

/// The port counts, because a router may forward each of its ports to another camera.
fn address(path: &PathName, source: &SourceConfig) -> Option<String> {
    if !source.is_onvif() {
        return None;
    }
    let url = Url::parse(&source.url_for(path.as_str(), &[])?).ok()?;
    Some(format!("{}:{}", url.host_str()?.to_ascii_lowercase(), url.port().unwrap_or(80)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_of_one_address_belong_together() {
        let config = crate::testing::config(
            "paths: {a: {source: 'onvif://h?profile=1'}, b: {source: 'onvif://H:80?profile=2'}, \
             c: {source: 'onvif://h:81'}, d: {source: 'rtsp://h:80/'}}",
        );
        let count = |name| config.paths.of_same_device(&PathName::new(name).unwrap()).len();
        assert_eq!(["a", "b", "a/.profile/2", "a/.talk", "c", "d"].map(count), [2, 2, 2, 0, 1, 0]);
    }
}
