//! Receives the notifications that cameras post to `onvifEventAddress`.
//!
//! A request counts only if it comes from the device's address, to the random URL that this device was given.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::timeout;
use uuid::Uuid;
use weft_proto::limits::XML_BYTES_MAX;
use weft_proto::onvif::events::{Notification, read_notifications};
use weft_proto::onvif::read_response;
use weft_serve::http::{self, Body, HttpHandler, HttpOptions};
use weft_serve::pull::http::read_body;
use weft_serve::server::Listeners;
use weft_serve::session::Services;

/// The posts that may wait for one device. Further ones wait for their response.
const POSTS_QUEUED_MAX: usize = 16;

/// How long a post may take to arrive and to be queued.
const POST_TIMEOUT: Duration = Duration::from_secs(10);

/// The listener for pushed events. Cheap to clone.
#[derive(Clone, Default)]
pub struct PushReceiver(Arc<Mutex<PushRoutes>>);

#[derive(Default)]
struct PushRoutes {
    address: Option<SocketAddr>,
    /// The address and the queue of each device, by its token.
    devices: HashMap<String, (IpAddr, mpsc::Sender<Vec<Notification>>)>,
}

/// Takes the posts of one device until it is dropped.
pub(super) struct PushInbox {
    pub(super) url: String,
    pub(super) notifications: mpsc::Receiver<Vec<Notification>>,
    receiver: PushReceiver,
    token: String,
}

impl PushReceiver {
    /// The key of its address.
    pub const KEY: &str = "onvifEventAddress";

    /// Sets the address that is bound, if any.
    pub fn set_address(&self, address: Option<SocketAddr>) {
        self.0.lock().address = address;
    }

    /// Serves on one worker, if the listener is configured.
    pub fn listen(&self, listeners: &mut Listeners, services: &Services) {
        let options =
            HttpOptions { admission: services.admission.clone(), tls: None, write_timeout: listeners.write_timeout() };
        let handler = Rc::new(self.clone());
        listeners.accept(Self::KEY, |listener| http::accept(handler, options, listener));
    }

    pub(super) fn is_listening(&self) -> bool {
        self.0.lock().address.is_some()
    }

    pub(super) fn new_token() -> String {
        Uuid::new_v4().simple().to_string()
    }

    /// Admits the device at the remote end of a connection. Returns `None` if there is no listener.
    pub(super) fn open(&self, token: &str, (local, device): (SocketAddr, SocketAddr)) -> Option<PushInbox> {
        let mut routes = self.0.lock();
        let mut address = routes.address?;
        if address.ip().is_unspecified() {
            address.set_ip(local.ip());
        }
        let (sender, notifications) = mpsc::channel(POSTS_QUEUED_MAX);
        routes.devices.insert(token.to_owned(), (device.ip().to_canonical(), sender));
        Some(PushInbox {
            url: format!("http://{address}/{token}"),
            notifications,
            receiver: self.clone(),
            token: token.to_owned(),
        })
    }

    fn queue_of(&self, target: &str, peer: IpAddr) -> Option<mpsc::Sender<Vec<Notification>>> {
        let routes = self.0.lock();
        let (device, queue) = routes.devices.get(target.trim_matches('/'))?;
        (*device == peer.to_canonical()).then(|| queue.clone())
    }

    async fn take(&self, request: Request<Incoming>, peer: IpAddr) -> Result<(), StatusCode> {
        let queue = self.queue_of(request.uri().path(), peer).ok_or(StatusCode::NOT_FOUND)?;
        if request.method() != Method::POST {
            return Err(StatusCode::METHOD_NOT_ALLOWED);
        }
        let mut bytes = Vec::new();
        read_body(request.into_body(), &mut bytes, XML_BYTES_MAX).await.map_err(|_| StatusCode::BAD_REQUEST)?;
        let notifications = read_notifications(&read_response(&bytes).map_err(|_| StatusCode::BAD_REQUEST)?);
        queue.send(notifications).await.map_err(|_| StatusCode::NOT_FOUND)
    }
}

impl HttpHandler for PushReceiver {
    const NAME: &'static str = "ONVIF events";

    type Body = Body;

    async fn answer(self: Rc<Self>, request: Request<Incoming>, peer: SocketAddr, _: bool) -> Response<Body> {
        let taken =
            timeout(POST_TIMEOUT, self.take(request, peer.ip())).await.unwrap_or(Err(StatusCode::REQUEST_TIMEOUT));
        let mut response = Response::new(Body::default());
        *response.status_mut() = taken.err().unwrap_or(StatusCode::OK);
        response
    }
}

impl Drop for PushInbox {
    fn drop(&mut self) {
        self.receiver.0.lock().devices.remove(&self.token);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subscribed_device_may_post() {
        let [node, camera] = [1, 2].map(|host| SocketAddr::from(([192, 0, 2, host], 80)));
        let receiver = PushReceiver::default();
        assert!(receiver.open("token", (node, camera)).is_none());
        receiver.set_address("[::]:8900".parse().ok());
        let inbox = receiver.open("token", (node, camera)).unwrap();
        assert_eq!(inbox.url, "http://192.0.2.1:8900/token");
        let admits = |target, peer: &str| receiver.queue_of(target, peer.parse().unwrap()).is_some();
        assert!(admits("/token", "192.0.2.2") && admits("/token", "::ffff:192.0.2.2"));
        assert!(!admits("/token", "192.0.2.3") && !admits("/other", "192.0.2.2"));
        drop(inbox);
        assert!(!admits("/token", "192.0.2.2"));
    }
}
