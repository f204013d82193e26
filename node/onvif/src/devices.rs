//! The devices of a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use url::Url;
use weft_proto::onvif::media;
use weft_serve::camera::{DeviceReport, SavedStreams};
use weft_serve::pull::{PullContext, SourceEnd};

use crate::channel::DeviceChannel;
use crate::device::Device;
use crate::error::OnvifError;
use crate::events::push::PushReceiver;
use crate::report;

/// Beyond this many devices, those that no path is connected to are forgotten.
const DEVICES_MAX: usize = 4096;

/// The device service with the login, the fingerprint of its certificate, and the read timeout.
type DeviceKey = (Url, Option<[u8; 32]>, Duration);

/// Finds the device of each `onvif://` source.
#[derive(Default)]
pub struct OnvifDevices {
    devices: Mutex<BTreeMap<DeviceKey, Arc<Device>>>,
    /// Takes the events that devices push.
    pub receiver: PushReceiver,
}

impl OnvifDevices {
    /// Finds the stream that a path wants.
    pub async fn open(&self, pull: &PullContext, saved: &SavedStreams) -> Result<DeviceChannel, SourceEnd> {
        Ok(DeviceChannel::open(self.device(pull)?, self.receiver.clone(), pull, saved).await?)
    }

    /// Asks a source's device what a bug report needs.
    pub async fn describe(&self, pull: &PullContext) -> DeviceReport {
        match self.device(pull) {
            Ok(device) => report::describe(&device, pull).await,
            Err(error) => DeviceReport { error: Some(error.to_string()), ..DeviceReport::default() },
        }
    }

    /// The token of the best profile of each channel, if the device has been asked.
    pub fn channels(&self, pull: &PullContext) -> Vec<String> {
        let Some(catalog) = self.device(pull).ok().and_then(|device| device.catalog()) else { return Vec::new() };
        media::channels(&catalog.profiles).into_iter().map(|profile| profile.token.clone()).collect()
    }

    fn device(&self, pull: &PullContext) -> Result<Arc<Device>, OnvifError> {
        let source = device_url(&pull.url).map_err(OnvifError::invalid_url)?;
        let key = (source.clone(), pull.config.fingerprint, pull.read_timeout);
        let mut devices = self.devices.lock();
        if devices.len() >= DEVICES_MAX && !devices.contains_key(&key) {
            devices.retain(|_, device| Arc::strong_count(device) > 1);
        }
        Ok(devices.entry(key).or_insert_with(|| Arc::new(Device::new(pull, source))).clone())
    }
}

/// Removes what differs between the paths of one device.
fn device_url(source: &str) -> Result<Url, url::ParseError> {
    let mut url = Url::parse(source)?;
    url.set_query(None);
    url.set_host(url.host_str().map(str::to_ascii_lowercase).as_deref())?;
    if url.path().len() <= 1 {
        url.set_path(weft_proto::onvif::device::ENTRY_POINT);
    }
    Ok(url)
}
