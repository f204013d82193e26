//! Describes a device for `weft inspect`.

use std::time::Duration;

use weft_proto::onvif::device::{self, CameraServices};
use weft_serve::camera::DeviceReport;
use weft_serve::pull::PullContext;

use crate::catalog::DeviceCatalog;
use crate::device::Device;
use crate::error::OnvifError;
use crate::events::subscription::DeviceSubscription;

/// The URLs of streams are left out, because some cameras put passwords into their paths.
pub(crate) async fn describe(device: &Device, pull: &PullContext) -> DeviceReport {
    let mut report = DeviceReport::default();
    let catalog = match device.refresh(Some(&pull.record)).await {
        Ok(catalog) => catalog,
        Err(error) => {
            return DeviceReport { facts: device.client.facts().into(), error: Some(device.explain(&error)), ..report };
        }
    };
    let timeout = device.client.transport.brief_timeout();
    let information = device.call_within(&catalog.entry, &device::get_information(), timeout).await;
    let model = match information.map(|response| device::read_information(&response)) {
        Ok([manufacturer, model, firmware]) => format!("{manufacturer} {model}, firmware {firmware}"),
        Err(error) => format!("unknown: {error}"),
    };
    let mut facts = vec![("device", model), ("services", services(&catalog))];
    facts.extend(device.client.facts());
    facts.extend(catalog.profiles.iter().map(|profile| ("profile", profile.describe())));
    match first_notifications(device).await {
        Ok(topics) => {
            facts.push(("events", "subscribing works".into()));
            facts.extend(topics.into_iter().map(|topic| ("topic", topic)));
        }
        Err(error) => report.event_error = Some(device.explain(&error)),
    }
    report.facts = facts.into_iter().map(|(label, text)| (label, device.explain(&text))).collect();
    report
}

fn services(catalog: &DeviceCatalog) -> String {
    let CameraServices { media, media2, events, ptz, .. } = &catalog.services;
    let all = [("Media", media), ("Media2", media2), ("Events", events), ("PTZ", ptz)];
    let names: Vec<&str> = all.into_iter().filter(|(_, address)| address.is_some()).map(|(name, _)| name).collect();
    format!("{}, on port {}", names.join(", "), catalog.entry.port_or_known_default().unwrap_or_default())
}

/// Subscribes for a moment. Returns the topics whose state the camera reports, with the names of their items.
async fn first_notifications(device: &Device) -> Result<Vec<String>, OnvifError> {
    let subscription = DeviceSubscription::create(device, None).await?;
    let pulled = subscription.pull(Duration::from_secs(1)).await;
    // If this fails, the subscription expires.
    let _ = subscription.cancel().await;
    let mut topics = Vec::new();
    for notification in pulled?.unwrap_or_default() {
        let names: Vec<&str> =
            notification.source.iter().chain(&notification.data).map(|(name, _)| name.as_str()).collect();
        topics.push(format!("{} ({})", notification.topic, names.join(", ")));
    }
    topics.sort_unstable();
    topics.dedup();
    Ok(topics)
}
