//! The requests of one subscription.

use std::time::Duration;

use tokio::time::Instant;
use url::Url;
use weft_proto::onvif::events::{self, EventSubscription, Notification};
use weft_proto::onvif::{SoapRequest, XmlElement};

use crate::device::Device;
use crate::error::OnvifError;

/// A camera that hangs up after this time may mean that nothing has happened.
const IDLE_HANG_UP: Duration = Duration::from_millis(800);

/// A subscription that exists in the camera.
pub(crate) struct DeviceSubscription<'a> {
    device: &'a Device,
    reference: EventSubscription,
    url: Url,
    pub(super) renew_at: Instant,
    /// How long the camera took to create it.
    pub(super) round_trip: Duration,
}

impl<'a> DeviceSubscription<'a> {
    /// Creates a pull point, or has the camera post to the URL `consumer`.
    pub(crate) async fn create(device: &'a Device, consumer: Option<&str>) -> Result<Self, OnvifError> {
        let no_service = || OnvifError::Misconfigured("the camera has no event service".into());
        let catalog =
            device.catalog().ok_or_else(|| OnvifError::Other("the camera's ONVIF service does not answer".into()))?;
        let service = catalog.url_of(catalog.services.events.as_ref().ok_or_else(no_service)?);
        let request = match consumer {
            Some(consumer) => events::subscribe_pushed(service.as_str(), consumer),
            None => events::subscribe(service.as_str()),
        };
        let asked = Instant::now();
        let response = device.call(&service, &request).await?;
        let reference = EventSubscription::read(&response)
            .ok_or_else(|| OnvifError::Refused("the subscription has no address".into()))?;
        let url = reference.address.as_ref().map_or(service, |address| catalog.url_of(address));
        Ok(Self {
            device,
            reference,
            url,
            renew_at: asked + events::read_renewal_delay(&response),
            round_trip: asked.elapsed(),
        })
    }

    /// Fetches notifications, and lets the camera wait this long for the first. `None` if it has hung up instead.
    pub(crate) async fn pull(&self, wait: Duration) -> Result<Option<Vec<Notification>>, OnvifError> {
        let asked = Instant::now();
        match self.call(&self.reference.pull(wait), wait).await {
            Err(OnvifError::Broken(_)) if asked.elapsed() > IDLE_HANG_UP => Ok(None),
            response => Ok(Some(events::read_notifications(&response?))),
        }
    }

    pub(super) async fn renew(&mut self) -> Result<(), OnvifError> {
        let asked = Instant::now();
        self.renew_at = asked + events::read_renewal_delay(&self.call(&self.reference.renew(), Duration::ZERO).await?);
        Ok(())
    }

    /// Asks the camera to repeat its state.
    pub(super) async fn synchronize(&self) -> Result<(), OnvifError> {
        self.call(&self.reference.synchronize(), Duration::ZERO).await.map(drop)
    }

    pub(crate) async fn cancel(&self) -> Result<(), OnvifError> {
        self.call(&self.reference.unsubscribe(), Duration::ZERO).await.map(drop)
    }

    /// Events are missed while a request hangs, so the timeout is short.
    async fn call(&self, request: &SoapRequest, wait: Duration) -> Result<XmlElement, OnvifError> {
        let timeout = wait + self.round_trip + self.device.client.transport.brief_timeout();
        self.device.call_within(&self.url, request, timeout).await
    }
}
