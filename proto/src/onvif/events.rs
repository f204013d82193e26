//! The event service: a subscription from which the client pulls notifications.

use core::time::Duration;

use quick_xml::escape::escape;

use super::xml::local;
use super::{ReportedAddress, SoapRequest, XmlElement, shown};
use crate::time::parse_iso8601;

pub(super) const NAMESPACE: &str = "http://www.onvif.org/ver10/events/wsdl";
const NOTIFICATION: &str = "http://docs.oasis-open.org/wsn/b-2";
const MANAGER: &str = "http://docs.oasis-open.org/wsn/bw-2/SubscriptionManager";
const ADDRESSING: &str = "http://www.w3.org/2005/08/addressing";

/// The lifetime to ask for. It is written in seconds, because some cameras read minutes as seconds.
const LIFETIME: Duration = Duration::from_secs(600);

/// Frequent renewals crash some cameras, so a shorter lifetime counts as this one.
const LIFETIME_MIN: Duration = Duration::from_secs(10);

/// The most notifications in one response, and items in one notification.
const NOTIFICATIONS_MAX: usize = 100;
const ITEMS_MAX: usize = 8;

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PullPoint {
    /// Where its requests go.
    pub address: ReportedAddress,
    /// The headers that identify it.
    headers: String,
}

/// A message about one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notification {
    /// The topic without namespace prefixes, such as `VideoSource/MotionAlarm`.
    pub topic: String,
    /// It tells a new subscriber the present state, and is no change.
    pub is_initial: bool,
    /// The names and values that say what it is about.
    pub source: Vec<(String, String)>,
    /// Those that say what has happened.
    pub data: Vec<(String, String)>,
}

/// Asks for a subscription to all topics. Cameras get filters wrong.
pub fn subscribe() -> SoapRequest {
    let content = format!("<m:InitialTerminationTime>PT{}S</m:InitialTerminationTime>", LIFETIME.as_secs());
    let request = SoapRequest::new(NAMESPACE, "CreatePullPointSubscription", &content);
    request.with_action(&format!("{NAMESPACE}/EventPortType"))
}

/// Reads when to renew a subscription that has just been made or renewed. Both of its times are by the camera's clock.
pub fn read_renewal_delay(response: &XmlElement) -> Duration {
    let time = |name| parse_iso8601(response.find_text(name)?).map(|time| time.unix_micros());
    let micros = time("TerminationTime").zip(time("CurrentTime")).map(|(end, now)| end.saturating_sub(now));
    let granted = micros.filter(|micros| *micros > 0).map(|micros| Duration::from_micros(micros.unsigned_abs()));
    granted.unwrap_or(LIFETIME).clamp(LIFETIME_MIN, LIFETIME) * 4 / 5
}

impl PullPoint {
    /// Reads the response to [`subscribe`].
    pub fn read(response: &XmlElement) -> Option<Self> {
        let reference = response.child("SubscriptionReference")?;
        let url = reference.child("Address")?.text();
        let mut headers = format!(r#"<a:To xmlns:a="{ADDRESSING}">{}</a:To>"#, escape(url));
        // Some cameras have one address for all subscriptions, and tell them apart by these.
        if let Some(parameters) = reference.child("ReferenceParameters") {
            for parameter in parameters.children.iter().take(ITEMS_MAX) {
                let namespace = escape(parameter.namespace(&[parameters, reference, response]).unwrap_or_default());
                let name = escape(parameter.name());
                let text = escape(parameter.text());
                headers += &format!(r#"<r:{name} xmlns:r="{namespace}">{text}</r:{name}>"#);
            }
        }
        Some(Self { address: ReportedAddress::parse(url).filter(|it| it.scheme.starts_with("http"))?, headers })
    }

    /// Asks for notifications, and lets the camera wait for the first.
    pub fn pull(&self, wait: Duration) -> SoapRequest {
        let seconds = wait.as_secs().max(1);
        let content =
            format!("<m:Timeout>PT{seconds}S</m:Timeout><m:MessageLimit>{NOTIFICATIONS_MAX}</m:MessageLimit>");
        self.addressed(
            SoapRequest::new(NAMESPACE, "PullMessages", &content),
            &format!("{NAMESPACE}/PullPointSubscription"),
        )
    }

    /// Extends the subscription, which pulling does not always do.
    pub fn renew(&self) -> SoapRequest {
        let content = format!("<m:TerminationTime>PT{}S</m:TerminationTime>", LIFETIME.as_secs());
        self.addressed(SoapRequest::new(NOTIFICATION, "Renew", &content), MANAGER)
    }

    /// Ends the subscription. Cameras allow only a few.
    pub fn unsubscribe(&self) -> SoapRequest {
        self.addressed(SoapRequest::new(NOTIFICATION, "Unsubscribe", ""), MANAGER)
    }

    fn addressed(&self, request: SoapRequest, port_type: &str) -> SoapRequest {
        let mut request = request.with_action(port_type);
        request.headers += &self.headers;
        request
    }
}

impl SoapRequest {
    /// The operations of this service have their port type in the action, and repeat that in a header.
    fn with_action(mut self, port_type: &str) -> Self {
        self.action = format!("{port_type}/{}Request", self.operation);
        self.headers = format!(r#"<a:Action xmlns:a="{ADDRESSING}">{}</a:Action>"#, self.action);
        self
    }
}

/// Reads the response to [`PullPoint::pull`].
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
        let operation = message.attribute("PropertyOperation");
        (operation != Some("Deleted")).then(|| Self {
            topic: shown(&steps.collect::<Vec<_>>().join("/")),
            is_initial: operation == Some("Initialized"),
            source: items("Source"),
            data: items("Data"),
        })
    }
}
