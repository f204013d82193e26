//! One camera or recorder with one login. It outlives the attempts of its paths, which may run on any worker.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;
use weft_proto::onvif::media::{self, MediaProfile};
use weft_proto::onvif::{ReportedAddress, SoapRequest, XmlElement};
use weft_serve::logins::LoginAccount;
use weft_serve::pull::{PullContext, SourceStatus, without_secrets};

use crate::catalog::DeviceCatalog;
use crate::client::SoapClient;
use crate::entry;
use crate::error::OnvifError;
use crate::events::hub::EventHub;
use crate::transport::SoapCall;

/// Paths that connect within this time share one reading of the catalog, or its failure. Each retry gets a new one.
const SHARED_FOR: Duration = Duration::from_millis(800);

/// The seconds until a request that this user may not make is sent again. A camera may count it as a wrong login.
const DENIAL_PAUSES: [u64; 4] = [10, 60, 600, 1800];
const DENIALS_MAX: usize = 64;

/// The state that all paths of a device share.
pub(crate) struct Device {
    /// The `source` of its paths, without the query.
    pub(crate) source: Url,
    pub(crate) client: SoapClient,
    pub(crate) events: EventHub,
    /// When the device last took too long to name a stream.
    pub(crate) hung_at: Mutex<Option<Instant>>,
    catalog: Mutex<Option<Arc<DeviceCatalog>>>,
    /// The last known stream of each profile, by its token.
    streams: Mutex<BTreeMap<String, ReportedAddress>>,
    /// Locked while the catalog is being read.
    reading: tokio::sync::Mutex<CatalogReading>,
    denials: Mutex<VecDeque<DeniedRequest>>,
    /// The operations that have succeeded since their last refusal.
    allowed: Mutex<BTreeSet<&'static str>>,
}

#[derive(Default)]
struct CatalogReading {
    last: Option<(Instant, Result<Arc<DeviceCatalog>, OnvifError>)>,
    /// Some cameras call it a wrong login if they do not know a newer request.
    is_legacy: bool,
}

struct DeniedRequest {
    request: SoapRequest,
    at: Instant,
}

impl Device {
    pub(crate) fn new(pull: &PullContext, source: Url) -> Self {
        Self {
            client: SoapClient::new(pull, &source),
            source,
            events: EventHub::new(pull.fabric.clock()),
            hung_at: Mutex::default(),
            catalog: Mutex::default(),
            streams: Mutex::default(),
            reading: tokio::sync::Mutex::default(),
            denials: Mutex::default(),
            allowed: Mutex::default(),
        }
    }

    /// The last catalog that could be read.
    pub(crate) fn catalog(&self) -> Option<Arc<DeviceCatalog>> {
        self.catalog.lock().clone()
    }

    /// Reads the catalog again, unless another path has just done so. `status` learns whether the host can be reached.
    pub(crate) async fn refresh(&self, status: Option<&SourceStatus>) -> Result<Arc<DeviceCatalog>, OnvifError> {
        let mut reading = self.reading.lock().await;
        if let Some((_, result)) = reading.last.as_ref().filter(|(at, _)| at.elapsed() < SHARED_FOR) {
            return result.clone();
        }
        self.client.account().map_or(Ok(()), LoginAccount::check)?;
        let result = self.read_catalog(&mut reading.is_legacy, status).await.map(Arc::new);
        if let Ok(catalog) = &result {
            self.streams.lock().retain(|token, _| catalog.profiles.iter().any(|profile| profile.token == *token));
            *self.catalog.lock() = Some(catalog.clone());
        }
        reading.last = Some((Instant::now(), result.clone()));
        result
    }

    /// Asks for the stream of a profile.
    pub(crate) async fn stream(
        &self,
        catalog: &DeviceCatalog,
        profile: &MediaProfile,
    ) -> Result<ReportedAddress, OnvifError> {
        let mut failure = OnvifError::Other("the camera names no RTSP stream".into());
        for (version, service) in &catalog.media {
            match self.call(service, &version.get_stream(profile)).await.map(|response| media::read_stream(&response)) {
                Ok(Some(stream)) => {
                    self.streams.lock().insert(profile.token.clone(), stream.clone());
                    return Ok(stream);
                }
                Ok(None) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    pub(crate) fn known_stream(&self, profile: &MediaProfile) -> Option<ReportedAddress> {
        self.streams.lock().get(&profile.token).cloned()
    }

    /// Sends a request to a service of the catalog.
    pub(crate) async fn call(&self, url: &Url, request: &SoapRequest) -> Result<XmlElement, OnvifError> {
        self.call_within(url, request, self.client.transport.timeout).await
    }

    /// Like [`Self::call`], with another timeout.
    pub(crate) async fn call_within(
        &self,
        url: &Url,
        request: &SoapRequest,
        timeout: Duration,
    ) -> Result<XmlElement, OnvifError> {
        let call = SoapCall { url, request, timeout };
        let (Some(account), Some(catalog)) = (self.client.account(), self.catalog()) else {
            return self.client.send(call).await;
        };
        let denial = || OnvifError::Refused(format!("the camera does not allow this user {}", request.operation));
        if self.is_denied(request) {
            return Err(denial());
        }
        if account.is_refused() {
            account.check()?;
            self.verify_login(&catalog, false).await?;
        }
        // A camera has the same words for a changed password, a clock that has jumped, and a missing right.
        for _ in 0..2 {
            let revision = self.client.revision();
            match self.client.send(call).await {
                // This has cost two logins, for the old nonce and the new one. A third would leave none for an early retry.
                Err(error @ OnvifError::Login(_))
                    if self.client.uses_challenge() && self.allowed.lock().remove(request.operation) =>
                {
                    return Err(error);
                }
                Err(OnvifError::Login(_)) => self.verify_login(&catalog, true).await?,
                result => return result.inspect(|_| self.note_allowed(request)),
            }
            if self.client.revision() == revision {
                break;
            }
        }
        let mut denials = self.denials.lock();
        denials.push_front(DeniedRequest { request: request.clone(), at: Instant::now() });
        denials.truncate(DENIALS_MAX);
        Err(denial())
    }

    /// Describes an error. A camera may repeat the password in it.
    pub(crate) fn explain(&self, error: &impl ToString) -> String {
        without_secrets(&error.to_string(), self.source.as_str())
    }

    async fn read_catalog(
        &self,
        is_legacy: &mut bool,
        status: Option<&SourceStatus>,
    ) -> Result<DeviceCatalog, OnvifError> {
        let known = self.catalog();
        let entry =
            entry::find(&self.client.transport, &self.source, known.as_ref().map(|it| &it.entry), status).await?;
        status.inspect(|status| status.connected());
        self.client.set_clock_offset(entry.reply.clock_offset());
        let result = DeviceCatalog::read(&self.client, &entry.url, *is_legacy).await;
        if known.is_some() {
            return result;
        }
        match &result {
            Err(error) => *is_legacy = !*is_legacy && matches!(error, OnvifError::Login(_)),
            // The login works now, so the newer requests may not have been the cause.
            Ok(legacy) if *is_legacy => match DeviceCatalog::read(&self.client, &entry.url, false).await {
                Ok(newer) => {
                    *is_legacy = false;
                    return Ok(newer);
                }
                Err(_) => self.verify_login(legacy, true).await?,
            },
            Ok(_) => {}
        }
        result
    }

    /// Reads the clock again, and makes a request that this user is known to be allowed.
    async fn verify_login(&self, catalog: &DeviceCatalog, is_follow_up: bool) -> Result<(), OnvifError> {
        let Some((version, url)) = catalog.media.first() else { return Ok(()) };
        let transport = &self.client.transport;
        self.client.set_clock_offset(entry::probe(transport, catalog.entry.clone(), None).await?.reply.clock_offset());
        let call = SoapCall { url, request: &version.get_profiles(), timeout: transport.timeout };
        self.client.log_in(call, is_follow_up).await.map(drop)
    }

    fn note_allowed(&self, request: &SoapRequest) {
        self.denials.lock().retain(|denied| denied.request != *request);
        self.allowed.lock().insert(request.operation);
    }

    fn is_denied(&self, request: &SoapRequest) -> bool {
        let denials = self.denials.lock();
        let mut same = denials.iter().filter(|denied| denied.request == *request);
        let Some(latest) = same.next() else { return false };
        latest.at.elapsed().as_secs() < DENIAL_PAUSES[same.count().min(DENIAL_PAUSES.len() - 1)]
    }
}
