//! Pulls one URL with a node's own clients and inspects it or takes its picture. No port is served and nothing is stored.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;
use weft_admin::api::SourceTrial;
use weft_cluster::ownership::{ClaimFuture, OwnershipClient};
use weft_cluster::{Clock, Fabric, FabricConfig};
use weft_config::policy::ConfigPolicy;
use weft_config::{Config, PathSource};
use weft_media::convert::Conversions;
use weft_media::inspect::{self, StreamReport};
use weft_media::rendition::Renditions;
use weft_media::snapshot::{SnapshotFormat, SnapshotRequest};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::Kind;
use weft_serve::audit::AuditTrail;
use weft_serve::auth::AuthManager;
use weft_serve::camera::DeviceReport;
use weft_serve::data::DataPosts;
use weft_serve::hooks::Hooks;
use weft_serve::http::{HealthProbes, PlaybackLink, PlayerLink};
use weft_serve::pull::{PullContext, SourceRegistry};
use weft_serve::replay::FootageLink;
use weft_serve::server::ProtocolClient;
use weft_serve::session::Services;
use weft_serve::session::capacity::NodeCapacity;
use weft_serve::session::token::TokenSigner;

use super::servers::PROTOCOLS;

/// Inspects the source that `config` has for `path`, and its device if it has one. The error says why it cannot be pulled.
pub(crate) fn inspect_source(
    config: &Config,
    path: PathName,
    duration: Duration,
) -> (Option<DeviceReport>, Result<StreamReport, String>) {
    let inspect = async |source: &LoneSource| {
        let device = OptionFuture::from(source.client.describe_device(&source.pull)).await;
        match device.as_ref().and_then(|device| device.error.clone()) {
            Some(error) => (device, Err(error)),
            None => (device, inspect_stream(source, duration).await),
        }
    };
    with_source(config, path, inspect).unwrap_or_else(|error| (None, Err(error)))
}

async fn inspect_stream(source: &LoneSource, duration: Duration) -> Result<StreamReport, String> {
    let watch = async |services: &Services, path: &PathName| {
        inspect::watch(&services.fabric, &services.conversions, path.clone(), duration).await
    };
    match pull_while(source, READY_TIMEOUTS, watch).await? {
        (report, None) => report.map_err(|error| error.to_string()),
        (report, Some(why)) => {
            report.ok().filter(|report| report.seconds > 0.0).map(|report| report.ended_early(&why)).ok_or(why)
        }
    }
}

/// Pulls the source that `config` has for `path` until it has an image. Blocks.
pub(super) fn try_source(config: &Config, path: PathName) -> SourceTrial {
    let look = async |Services { fabric, snapshots, .. }: &Services, path: &PathName| {
        let tracks = fabric.stream(path).and_then(|stream| stream.tracks());
        let tracks = || tracks.iter().flat_map(|tracks| tracks.iter()).map(|(_, track)| track);
        let mut trial = SourceTrial::default();
        trial.tracks.extend(tracks().map(|track| track.codec.label().to_owned()));
        if tracks().any(|track| track.kind() == Kind::Video) {
            let image = async {
                let request = SnapshotRequest::new(SnapshotFormat::jpeg(Some(IMAGE_WIDTH), None)?, None)?;
                snapshots.of_live_path(fabric, path, request).await
            };
            match image.await {
                Ok(snapshot) => trial.set_image(&snapshot.body),
                Err(error) => trial.error = Some(error.to_string()),
            }
        }
        trial
    };
    let run = async |source: &LoneSource| {
        let pulled = pull_while(source, TRIAL_READY_TIMEOUTS, look).await;
        let (mut trial, ended) = pulled.unwrap_or_else(|why| (SourceTrial::default(), Some(why)));
        trial.error = ended.or(trial.error);
        trial.channels = source.client.channels(&source.pull);
        trial
    };
    with_source(config, path, run).unwrap_or_else(SourceTrial::failed)
}

/// A source with services of its own.
struct LoneSource {
    services: Arc<Services>,
    client: Arc<dyn ProtocolClient>,
    pull: PullContext,
}

/// Runs `work` on a new runtime. Blocks.
fn with_source<T>(config: &Config, path: PathName, work: impl AsyncFnOnce(&LoneSource) -> T) -> Result<T, String> {
    const NO_CLIENT: &str = "this version has no client for such URLs";
    let Some(PathSource::Pulled(source)) = config.path(&path).map(|(_, path)| path.source.clone()) else {
        return Err(NO_CLIENT.into());
    };
    actix_rt::System::new().block_on(async {
        let services = services(config);
        let client =
            PROTOCOLS.iter().find_map(|protocol| protocol.client_for(source.kind, &services)).ok_or(NO_CLIENT)?;
        let (stop, fabric) = (CancellationToken::new(), services.fabric.clone());
        let (url, record) = (source.url.clone(), SourceRegistry::default().record(&path, &source.url));
        let pull = PullContext {
            path,
            url,
            config: *source,
            read_timeout: config.read_timeout,
            udp_read_buffer_size: config.udp_read_buffer_size,
            fabric,
            authenticator: services.authenticator.clone(),
            stop,
            record,
            usage: services.hooks.usage.clone(),
        };
        Ok(work(&LoneSource { services, client, pull }).await)
    })
}

/// Runs `work` once the source is ready. Also returns why the source has ended meanwhile, if it has.
async fn pull_while<T>(
    LoneSource { services, client, pull }: &LoneSource,
    read_timeouts: u32,
    work: impl AsyncFnOnce(&Services, &PathName) -> T,
) -> Result<(T, Option<String>), String> {
    let mut pulling = client.pull(pull);
    let deadline = Instant::now() + pull.read_timeout * read_timeouts;
    while !pull.fabric.is_online_here(&pull.path) {
        if let Ok(end) = tokio::time::timeout(POLL_INTERVAL, &mut pulling).await {
            return Err(pull.record.fail(&end));
        } else if Instant::now() > deadline {
            return Err("timed out: the source sends no usable media".into());
        }
    }
    let mut working = pin!(work(services, &pull.path));
    tokio::select! {
        end = &mut pulling => {
            pull.fabric.shut_down();
            Ok((working.await, Some(pull.record.fail(&end))))
        }
        result = &mut working => {
            // Cameras allow few sessions, and free one promptly only after a clean teardown.
            pull.stop.cancel();
            let _ = tokio::time::timeout(TEARDOWN_TIMEOUT, pulling).await;
            Ok((result, None))
        }
    }
}

fn services(config: &Config) -> Arc<Services> {
    let policy = Arc::new(ConfigPolicy::new(config.clone()));
    let (claimant, clock, shared) = (Arc::new(SoleOwner), Clock::start(), policy.config.clone());
    let fabric = Fabric::start(FabricConfig { node: String::new(), claimant, budget_bytes: 256 << 20, policy, clock });
    let hooks = Hooks::new(shared.clone(), "", actix_rt::Arbiter::current(), None);
    Arc::new(Services {
        data_folder: weft_base::state::DataFolder::default(),
        transcoders: weft_media::transcode::Transcoders::new(fabric.clone(), shared.clone()),
        fabric,
        authenticator: Arc::new(AuthManager::new(config.auth.clone(), Arc::default(), None)),
        audit: AuditTrail::new("", hooks.clone(), shared.clone(), weft_base::state::DataFolder::default()),
        hooks,
        conversions: Conversions::new(shared.clone(), clock),
        renditions: Renditions::new(clock),
        config: shared,
        admission: Arc::default(),
        faults: None,
        probes: HealthProbes::default(),
        playback: PlaybackLink::default(),
        footage: FootageLink::default(),
        player: PlayerLink::default(),
        http_streams: Arc::default(),
        cameras: Arc::default(),
        posts: DataPosts::default(),
        snapshots: Arc::default(),
        signer: TokenSigner::default(),
        capacity: NodeCapacity::default(),
    })
}

/// Ownership without a cluster.
struct SoleOwner;

impl OwnershipClient for SoleOwner {
    fn claim(&self, _: &PathName, _take_over: bool) -> ClaimFuture {
        Box::pin(std::future::ready(Ok(Epoch(1))))
    }

    fn let_go(&self, _: &PathName) {}

    fn owner(&self, _: &PathName) -> Option<(String, Epoch)> {
        None
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);

const TEARDOWN_TIMEOUT: Duration = Duration::from_millis(500);

/// A source that is not ready after this many read timeouts never will be.
const READY_TIMEOUTS: u32 = 6;

/// The same for a trial, which must end before the console gives up after 30 s.
const TRIAL_READY_TIMEOUTS: u32 = 3;

const IMAGE_WIDTH: &str = "640";
