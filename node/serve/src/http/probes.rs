//! `/~health` and `/~ready`, for load balancers that cannot reach the API's port. No path name contains `~`.

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderValue, Response, StatusCode};
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Body;

/// How long a result is reused. Anybody can send probes, and each check takes time on the cluster thread.
const REUSE_FOR: Duration = Duration::from_millis(200);

type ReadinessCheck = Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// A load balancer's health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthProbe {
    /// Whether the process serves HTTP.
    Alive,
    /// Whether clients should be sent here.
    Ready,
}

/// Answers the probes of all media ports.
#[derive(Default)]
pub struct HealthProbes {
    check: OnceLock<ReadinessCheck>,
    last: Mutex<Option<(Instant, bool)>>,
}

impl HealthProbe {
    /// The probe at a URL's path, if there is one. The method does not matter: HAProxy sends `OPTIONS` by default.
    pub fn at(path: &str) -> Option<Self> {
        match path {
            "/~health" => Some(Self::Alive),
            "/~ready" => Some(Self::Ready),
            _ => None,
        }
    }
}

impl HealthProbes {
    /// Sets how readiness is checked. Until then the node is not ready.
    pub fn check_with(&self, check: impl Fn() -> BoxFuture<'static, bool> + Send + Sync + 'static) {
        self.check.get_or_init(|| Box::new(check));
    }

    /// Responds with 200 or 503. Unlike the API, it gives no reason, because these ports are public.
    pub async fn answer(&self, probe: HealthProbe) -> Response<Body> {
        let (status, text) = match probe {
            HealthProbe::Alive => (StatusCode::OK, "up\n"),
            HealthProbe::Ready if self.is_ready().await => (StatusCode::OK, "ready\n"),
            HealthProbe::Ready => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n"),
        };
        let mut response = Response::new(Body::from(text));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }

    async fn is_ready(&self) -> bool {
        let Some(check) = self.check.get() else { return false };
        let mut last = self.last.lock().await;
        match last.filter(|(checked, _)| checked.elapsed() < REUSE_FOR) {
            Some((_, is_ready)) => is_ready,
            None => {
                let is_ready = check().await;
                *last = Some((Instant::now(), is_ready));
                is_ready
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use weft_proto::id::PathName;

    use super::*;

    #[test]
    fn probes_are_not_path_names() {
        for url in ["/~health", "/~ready"] {
            assert!(HealthProbe::at(url).is_some() && PathName::new(&url[1..]).is_err());
        }
        assert_eq!(HealthProbe::at("/ready"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn readiness_is_reused_briefly() {
        let probes = HealthProbes::default();
        let status = async |probe| probes.answer(probe).await.status().as_u16();
        assert_eq!([status(HealthProbe::Alive).await, status(HealthProbe::Ready).await], [200, 503]);
        let is_first = AtomicBool::new(true);
        probes.check_with(move || Box::pin(std::future::ready(is_first.swap(false, Ordering::Relaxed))));
        assert_eq!([status(HealthProbe::Ready).await, status(HealthProbe::Ready).await], [200, 200]);
        tokio::time::advance(REUSE_FOR).await;
        assert_eq!(status(HealthProbe::Ready).await, 503);
    }
}
