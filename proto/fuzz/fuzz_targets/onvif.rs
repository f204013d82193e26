//! Reads arbitrary XML as each of a camera's responses: no panic.
#![no_main]

use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use weft_proto::onvif::tracker::EventTracker;
use weft_proto::onvif::{XmlElement, device, discovery, events, media, ptz, read_response};
use weft_proto::time::Now;

fuzz_target!(|bytes: &[u8]| {
    discovery::ProbeMatch::read(bytes, [10, 0, 0, 1].into());
    device::read_http_date(&String::from_utf8_lossy(bytes));
    let Ok(response) = read_response(bytes).or_else(|_| XmlElement::parse(bytes)) else { return };
    device::read_time(&response);
    device::read_information(&response);
    device::CameraServices::read(&response);
    let profiles = media::read_profiles(&response);
    media::channels(&profiles).first().map(|best| best.describe());
    media::ranked(&profiles, None).first().map(|main| main.foreign_tokens(&profiles));
    media::read_stream(&response).inspect(|address| assert!(address.target.starts_with('/')));
    ptz::read_presets(&response);
    events::read_renewal_delay(&response);
    events::EventSubscription::read(&response).map(|point| point.pull(Duration::ZERO).envelope(None, ""));
    let mut tracker = EventTracker::default();
    for notification in events::read_notifications(&response) {
        tracker.push(&notification, Now::default());
    }
    let later = Now::default().after(Duration::from_secs(300));
    tracker.take_inquiry(|_| true, later);
    tracker.expire(later);
    assert_eq!(tracker.running().count(), 0);
});
