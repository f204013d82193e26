//! Automatic certificates by ACME (RFC 8555), on the control thread.
//!
//! `renewal` decides when a certificate is needed, and `rate_limit` when it may be ordered. `account` and `order` talk to the authority
//! through `client`, and `listener` answers its challenges. `peers` shares account, challenges, certificates and failures between nodes.
//! Keys are kept in files (`store`) and travel only over the mesh, never through Raft.

mod account;
mod certificate;
mod client;
mod listener;
mod order;
mod peers;
mod rate_limit;
mod renewal;
mod store;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use tokio::task::JoinHandle;
use tracing::{error, warn};
use weft_base::state::DataFolder;
use weft_cluster::membership::Cluster;
use weft_cluster::task::spawn_local;
use weft_config::acme::AcmeConfig;
use weft_config::{Config, Mode};
use weft_serve::io::worker::admission::Admission;
use weft_serve::server::{Generation, ManagedCertificate, ServedCertificates, ServerError, Sockets};

use self::account::StoredAccount;
use self::certificate::{CertificateSpec, IssuedCertificate};
pub use self::listener::PRIVILEGED_PORT_HINT;
use self::peers::RenewalPhase;
use self::rate_limit::OrderHistory;
use self::store::AcmeStore;

/// The listener for challenges and the task that renews. It does nothing while `acme` is off.
pub struct AcmeService {
    state: Rc<AcmeState>,
    served: Arc<ServedCertificates>,
    /// Whether a restart keeps the certificate: in the data folder, or on the other nodes.
    is_kept: bool,
    sockets: Sockets,
    admission: Arc<Admission>,
    _generation: Generation,
    renewal: Option<(AcmeConfig, JoinHandle<()>)>,
}

/// The node's certificate, account and renewal state, which peers can query.
pub struct AcmeState {
    managed: Arc<ManagedCertificate>,
    store: AcmeStore,
    issued: RefCell<Option<IssuedCertificate>>,
    account: RefCell<Option<StoredAccount>>,
    history: RefCell<Option<OrderHistory>>,
    wanted: RefCell<Option<(AcmeConfig, RenewalPhase)>>,
}

/// Reads the ACME certificate stored in a data folder.
pub fn stored_certificate(folder: &DataFolder) -> Option<CertificateDer<'static>> {
    AcmeStore::in_folder(folder).certificate.read().ok()??.leaf()
}

impl AcmeService {
    /// Binds the listener and loads the stored certificate. Nothing is ordered before [`Self::start`].
    pub fn bind(config: &Config, folder: &DataFolder, admission: Arc<Admission>) -> Result<Self, ServerError> {
        let served = Arc::<ServedCertificates>::default();
        let state = Rc::new(AcmeState {
            managed: served.managed.clone(),
            store: AcmeStore::in_folder(folder),
            issued: RefCell::default(),
            account: RefCell::default(),
            history: RefCell::default(),
            wanted: RefCell::default(),
        });
        let sockets = listener::bind(config, &Sockets::unbound(served.clone()))?;
        if let Some(acme) = &config.acme {
            state.restore(acme);
        }
        let is_kept = folder.path().is_some() || config.mode != Mode::Standalone;
        Ok(Self { state, served, is_kept, sockets, admission, _generation: Generation::default(), renewal: None })
    }

    /// Returns an empty socket set with the managed certificate, for the other servers to bind from.
    pub fn unbound(&self) -> Sockets {
        Sockets::unbound(self.served.clone())
    }

    /// The certificates of all servers that were bound from [`Self::unbound`].
    pub fn served(&self) -> Arc<ServedCertificates> {
        self.served.clone()
    }

    /// Returns the state that answers peer queries.
    pub fn state(&self) -> Rc<AcmeState> {
        self.state.clone()
    }

    /// Answers challenges, and keeps the certificate valid.
    pub fn start(&mut self, config: &Config, cluster: &Cluster) {
        let managed = self.state.managed.clone();
        self._generation = listener::serve(&mut self.sockets, managed, self.admission.clone(), config.write_timeout);
        // Other reloads must not cut a pause short: authorities limit failed orders.
        if self.renewal.as_ref().map(|(running, _)| running) == config.acme.as_ref() {
            return;
        }
        if let Some((_, task)) = self.renewal.take() {
            task.abort();
        }
        self.state.wanted.take();
        if let Some(acme) = &config.acme {
            if !self.is_kept {
                warn!(
                    "this node has no data folder, so it orders a new ACME certificate at each start, and Let's Encrypt \
                     issues only five a week for the same names: give it a folder with --data"
                );
            }
            self.sockets.announce();
            self.state.restore(acme);
            let task = spawn_local(renewal::run(self.state(), acme.clone(), cluster.clone()));
            self.renewal = Some((acme.clone(), task));
        }
    }

    /// Runs the fallible part of a reload.
    pub fn prepare(&self, config: &Config) -> Result<Sockets, ServerError> {
        listener::bind(config, &self.sockets)
    }

    /// Applies a prepared reload.
    pub fn commit(&mut self, config: &Config, sockets: Sockets, cluster: &Cluster) {
        self.sockets = sockets;
        self.start(config, cluster);
    }
}

impl AcmeState {
    /// Serves the stored certificate. Without one it serves a self-signed one, so that health checks and admin commands connect.
    fn restore(&self, config: &AcmeConfig) {
        self.set_phase(config, RenewalPhase::Waiting);
        if self.account.borrow().is_none() {
            self.account.replace(self.store.account.load());
        }
        if self.history.borrow().is_none() {
            self.history.replace(self.store.failures.load());
        }
        let load = || self.store.certificate.load().is_some_and(|stored| self.install(stored).is_ok());
        if self.issued.borrow().is_some() {
            return;
        }
        if !load() {
            match certificate::self_signed(config.domains.clone(), None) {
                Ok(placeholder) => self.managed.set(placeholder),
                Err(error) => error!("cannot make a temporary certificate: {error}"),
            }
        }
    }

    fn install(&self, issued: IssuedCertificate) -> Result<(), AcmeError> {
        self.managed.set(issued.certified_key()?);
        self.issued.replace(Some(issued));
        Ok(())
    }

    fn set_phase(&self, config: &AcmeConfig, phase: RenewalPhase) {
        self.wanted.replace(Some((config.clone(), phase)));
    }

    /// The certificate in use, if it is for these names and from this authority.
    fn issued_for(&self, spec: &CertificateSpec) -> Option<IssuedCertificate> {
        self.issued.borrow().clone().filter(|issued| issued.spec == *spec)
    }

    /// The known failures to obtain this certificate.
    fn history_of(&self, spec: &CertificateSpec) -> OrderHistory {
        let known = self.history.borrow().clone().filter(|history| history.spec == *spec);
        known.unwrap_or_else(|| OrderHistory::new(spec.clone()))
    }

    /// Changes the history of the configured certificate, and stores it if it differs.
    async fn update_history(&self, config: &AcmeConfig, change: impl FnOnce(&mut OrderHistory)) -> OrderHistory {
        let before = self.history_of(&CertificateSpec::of(config));
        let mut history = before.clone();
        change(&mut history);
        if history != before {
            self.history.replace(Some(history.clone()));
            let _ = self.store.failures.save_in_background(&history).await;
        }
        history
    }
}

/// An error while obtaining a certificate.
#[derive(Debug, thiserror::Error)]
enum AcmeError {
    #[error(transparent)]
    Authority(#[from] instant_acme::Error),
    #[error("the authority could not validate {0}; port {1} of that name must lead to `acmeAddress`")]
    Validation(String, u16),
    #[error("the authority does not offer the challenge: change `acmeChallenge`")]
    ChallengeNotOffered,
    #[error("the authority did not finish the order in time")]
    Timeout,
    #[error("the new certificate is already due for renewal: check this machine's clock")]
    AlreadyDue,
    #[error("the stored account is damaged: delete acme-account.json on every node")]
    DamagedAccount,
    #[error("`acmeCAFile`: {0}")]
    Roots(String),
    #[error("cannot make a key or a certificate: {0}")]
    Generate(#[from] rcgen::Error),
    #[error("the certificate is not valid PEM: {0}")]
    Pem(#[from] rustls::pki_types::pem::Error),
    #[error("the certificate cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
}
