//! The event service: a subscription from which the client pulls notifications, or for which the camera pushes them.

use core::time::Duration;

use quick_xml::escape::escape;

use super::soap::ADDRESSING;
use super::xml::local;
use super::{ReportedAddress, SoapRequest, XmlElement, shown};
use crate::time::parse_iso8601;

pub(super) const NAMESPACE: &str = "http://www.onvif.org/ver10/events/wsdl";
const NOTIFICATION: &str = "http://docs.oasis-open.org/wsn/b-2";
const MANAGER: &str = "http://docs.oasis-open.org/wsn/bw-2/SubscriptionManager";
const PRODUCER: &str = "http://docs.oasis-open.org/wsn/bw-2/NotificationProducer";

/// The lifetime to ask for. It is written in seconds, because some cameras read minutes as seconds.
const LIFETIME: Duration = Duration::from_secs(600);

/// Frequent renewals crash some cameras, so a shorter lifetime counts as this one.
const LIFETIME_MIN: Duration = Duration::from_secs(10);

/// The most notifications in one response, and items in one notification.
const NOTIFICATIONS_MAX: usize = 100;
const ITEMS_MAX: usize = 8;

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSubscription {
    /// Where its requests go. If the camera names no URL, they go to the event service.
    pub address: Option<ReportedAddress>,
    /// The headers that identify it.
    headers: String,
}

/// A message about one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notification {
    /// The topic without namespace prefixes, such as `VideoSource/MotionAlarm`.
    pub topic: String,
    /// What has happened to the property; `None` if the topic is no property.
    pub operation: Option<PropertyOperation>,
    /// The names and values that say what it is about.
    pub source: Vec<(String, String)>,
    /// Those that tell several objects apart.
    pub key: Vec<(String, String)>,
    /// Those that say what has happened.
    pub data: Vec<(String, String)>,
}

/// The step in the life of a property that a notification reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyOperation {
    /// It is new, or the camera repeats its state for a subscriber.
    Initialized,
    /// It has another value.
    Changed,
    /// It no longer exists.
    Deleted,
}

/// Asks the service with this URL for a subscription to all topics. Cameras get filters wrong.
pub fn subscribe(service: &str) -> SoapRequest {
    let content = format!("<m:InitialTerminationTime>PT{}S</m:InitialTerminationTime>", LIFETIME.as_secs());
    let request = SoapRequest::new(NAMESPACE, "CreatePullPointSubscription", &content);
    request.addressed(&format!("{NAMESPACE}/EventPortType"), &destination(service))
}

/// Like [`subscribe`], for a camera that is to post its notifications to the URL `consumer`.
pub fn subscribe_pushed(service: &str, consumer: &str) -> SoapRequest {
    let address = format!(r#"<a:Address xmlns:a="{ADDRESSING}">{}</a:Address>"#, escape(consumer));
    let lifetime = format!("<m:InitialTerminationTime>PT{}S</m:InitialTerminationTime>", LIFETIME.as_secs());
    let content = format!("<m:ConsumerReference>{address}</m:ConsumerReference>{lifetime}");
    SoapRequest::new(NOTIFICATION, "Subscribe", &content).addressed(PRODUCER, &destination(service))
}

fn destination(url: &str) -> String {
    format!(r#"<a:To xmlns:a="{ADDRESSING}">{}</a:To>"#, escape(url))
}

/// Reads when to renew a subscription that has just been made or renewed. Both of its times are by the camera's clock.
pub fn read_renewal_delay(response: &XmlElement) -> Duration {
    let time = |name| parse_iso8601(response.find_text(name)?).map(|time| time.unix_micros());
    let micros = time("TerminationTime").zip(time("CurrentTime")).map(|(end, now)| end.saturating_sub(now));
    let granted = micros.filter(|micros| *micros > 0).map(|micros| Duration::from_micros(micros.unsigned_abs()));
    granted.unwrap_or(LIFETIME).clamp(LIFETIME_MIN, LIFETIME) * 4 / 5
}

impl EventSubscription {
    /// Reads the response to [`subscribe`].
    pub fn read(response: &XmlElement) -> Option<Self> {
        let reference = response.child("SubscriptionReference")?;
        let url = reference.child("Address")?.text();
        let mut headers = destination(url);
        // Some cameras have one address for all subscriptions, and tell them apart by these.
        if let Some(parameters) = reference.child("ReferenceParameters") {
            for parameter in parameters.children.iter().take(ITEMS_MAX) {
                let namespace = escape(parameter.namespace(&[parameters, reference, response]).unwrap_or_default());
                let name = escape(parameter.name());
                let text = escape(parameter.text());
                let mark = format!(r#"xmlns:a="{ADDRESSING}" a:IsReferenceParameter="true""#);
                headers += &format!(r#"<r:{name} xmlns:r="{namespace}" {mark}>{text}</r:{name}>"#);
            }
        }
        Some(Self { address: ReportedAddress::parse(url).filter(|it| it.scheme.starts_with("http")), headers })
    }

    /// Asks for notifications, and lets the camera wait for the first.
    pub fn pull(&self, wait: Duration) -> SoapRequest {
        let seconds = wait.as_secs().max(1);
        let content =
            format!("<m:Timeout>PT{seconds}S</m:Timeout><m:MessageLimit>{NOTIFICATIONS_MAX}</m:MessageLimit>");
        self.for_pull_point("PullMessages", &content)
    }

    /// Asks the camera to repeat the state of all properties.
    pub fn synchronize(&self) -> SoapRequest {
        self.for_pull_point("SetSynchronizationPoint", "")
    }

    /// Extends the subscription, which pulling does not always do.
    pub fn renew(&self) -> SoapRequest {
        let content = format!("<m:TerminationTime>PT{}S</m:TerminationTime>", LIFETIME.as_secs());
        SoapRequest::new(NOTIFICATION, "Renew", &content).addressed(MANAGER, &self.headers)
    }

    /// Ends the subscription. Cameras allow only a few.
    pub fn unsubscribe(&self) -> SoapRequest {
        SoapRequest::new(NOTIFICATION, "Unsubscribe", "").addressed(MANAGER, &self.headers)
    }

    fn for_pull_point(&self, operation: &'static str, content: &str) -> SoapRequest {
        SoapRequest::new(NAMESPACE, operation, content)
            .addressed(&format!("{NAMESPACE}/PullPointSubscription"), &self.headers)
    }
}

impl SoapRequest {
    /// The operations of this service have their port type in the action, and need WS-Addressing.
    fn addressed(mut self, port_type: &str, destination: &str) -> Self {
        self.action = format!("{port_type}/{}Request", self.operation);
        self.headers = format!(r#"<a:Action xmlns:a="{ADDRESSING}">{}</a:Action>{destination}"#, self.action);
        self.headers +=
            &format!(r#"<a:ReplyTo xmlns:a="{ADDRESSING}"><a:Address>{ADDRESSING}/anonymous</a:Address></a:ReplyTo>"#);
        self
    }
}

/// Reads the response to [`EventSubscription::pull`], or the `Notify` that a camera pushes.
pub fn read_notifications(response: &XmlElement) -> Vec<Notification> {
    response.all("NotificationMessage").filter_map(Notification::read).take(NOTIFICATIONS_MAX).collect()
}

impl Notification {
    fn read(notification: &XmlElement) -> Option<Self> {
        let steps = notification.find_text("Topic")?.split('/').map(local).filter(|step| !["", "."].contains(step));
        let outer = notification.child("Message")?;
        let message = outer.child("Message").unwrap_or(outer);
        let items = |name| {
            let item = |item: &XmlElement| Some((shown(item.attribute("Name")?), shown(item.attribute("Value")?)));
            message.all(name).flat_map(|list| list.all("SimpleItem")).filter_map(item).take(ITEMS_MAX).collect()
        };
        let operation = message.attribute("PropertyOperation").map(|name| match name {
            "Initialized" => PropertyOperation::Initialized,
            "Deleted" => PropertyOperation::Deleted,
            _ => PropertyOperation::Changed,
        });
        Some(Self {
            topic: shown(&steps.collect::<Vec<_>>().join("/")),
            operation,
            source: items("Source"),
            key: items("Key"),
            data: items("Data"),
        })
    }
}
