//! Finished segments are uploaded to a bucket or a folder, deleted locally only afterwards, and played from there.
//! `WEFT_OUTAGE_SECONDS` sets how long the bucket is gone.

use std::fs;
use std::io::{self, Read as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::json;
use weft_proto::recording::RecordingFormat;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::mock::MockServer;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use super::footage::{Footage, RECORD_PATH, date};
use super::s3::{PASSWORD, S3Service, USER};
use super::support::backdate;
use super::{
    MEDIA, SHORT, decode, delete_segment, download, files, listed_segments, playback_address, stored_files, wait_files,
};

/// The link to an S3 server. It fails in mid-upload: as soon as one connection has sent 4 MB.
struct FailingLink {
    proxy: MockServer,
    state: Arc<Mutex<LinkState>>,
}

enum LinkState {
    /// Not failed yet, with the connections of its clients.
    Up(Vec<TcpStream>),
    Down,
    Restored,
}

impl FailingLink {
    const FAILS_AFTER_BYTES: u64 = 4 << 20;

    fn start(server: SocketAddr) -> Self {
        let state = Arc::new(Mutex::new(LinkState::Up(Vec::new())));
        let shared = state.clone();
        let proxy = MockServer::start(move |client, _| Self::forward(&client, server, &shared));
        Self { proxy, state }
    }

    fn forward(client: &TcpStream, server: SocketAddr, state: &Mutex<LinkState>) -> io::Result<()> {
        match &mut *state.lock().unwrap() {
            LinkState::Up(clients) => clients.push(client.try_clone()?),
            LinkState::Down => return Ok(()),
            LinkState::Restored => {}
        }
        let upstream = TcpStream::connect(server)?;
        thread::scope(|scope| {
            scope.spawn(|| {
                let _ = io::copy(&mut &upstream, &mut &*client);
                let _ = client.shutdown(Shutdown::Both);
            });
            let sent = io::copy(&mut client.take(Self::FAILS_AFTER_BYTES), &mut &upstream);
            let has_failed = sent.is_ok_and(|bytes| bytes == Self::FAILS_AFTER_BYTES) && Self::fail(state);
            if !has_failed {
                let _ = io::copy(&mut &*client, &mut &upstream);
            }
            upstream.shutdown(Shutdown::Both)
        })
    }

    /// Breaks all connections, unless the link has failed before.
    fn fail(state: &Mutex<LinkState>) -> bool {
        let mut state = state.lock().unwrap();
        let LinkState::Up(clients) = &*state else { return false };
        for client in clients {
            let _ = client.shutdown(Shutdown::Both);
        }
        *state = LinkState::Down;
        true
    }

    fn wait_failure(&self) {
        wait::until("an upload of 4 MB", 60, || matches!(*self.state.lock().unwrap(), LinkState::Down).then_some(()));
    }

    fn restore(&self) {
        *self.state.lock().unwrap() = LinkState::Restored;
    }
}

#[test]
fn outage_in_mid_upload_loses_nothing() {
    let service = S3Service::start();
    check_outage_in_mid_upload(service.address);
}

/// `server` must have the bucket `video`.
pub(super) fn check_outage_in_mid_upload(server: SocketAddr) {
    let outage = std::env::var("WEFT_OUTAGE_SECONDS").map_or(0, |seconds| seconds.parse().unwrap());
    let _limit = Deadline::seconds(outage + 180);
    let home = tempfile::tempdir().unwrap();
    let link = FailingLink::start(server);
    let endpoint = link.proxy.address();
    let credentials = home.path().join("credentials");
    let profile = format!("\u{feff}[site]\r\naws_access_key_id = {USER}\r\naws_secret_access_key = {PASSWORD}\r\n");
    fs::write(&credentials, profile).unwrap();
    let keys = format!(
        "{SHORT}, recordPath: '{}/{RECORD_PATH}', recordDeleteAfter: 1s, \
         recordUploadPath: 's3://video/site 1?profile=site&endpoint=http://{endpoint}'",
        home.path().display()
    );
    // One segment of several parts.
    let large = Footage::encoded(2, "-vf scale=640:480,noise=alls=100:allf=t -qp 0");
    let prepared = large.record_as(home.path(), "large", RecordingFormat::Fmp4);
    assert!(prepared[0].metadata().unwrap().len() > 12 << 20);
    backdate(&prepared);
    let (playback, playback_keys) = playback_address();
    let setup = Setup::new("a").with(&playback_keys).with_path("large", &keys).with_path("cam", &keys);
    let mut cluster = Cluster::with_real_timers(&[setup
        .with_variable("AWS_SHARED_CREDENTIALS_FILE", credentials.to_str().unwrap())
        .with_variable("AWS_EC2_METADATA_DISABLED", "true")]);
    link.wait_failure();

    let (folder, seconds) = (home.path().join("recordings/cam"), outage.clamp(4, 30));
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg
        .args(["-nostdin", "-v", "error", "-re", "-i"])
        .arg(MEDIA.nut())
        .args(["-frames:v", &(seconds * 25).to_string()]);
    ffmpeg.args(["-c", "copy", "-f", "rtsp", "-rtsp_transport", "tcp"]);
    tools::run(ffmpeg.arg(format!("rtsp://{}/cam", cluster.nodes[0].rtsp_address())));
    cluster.wait("the end of the recording", |cluster| cluster.nodes[0].log().contains("recording stopped"));
    // Extends the outage to `WEFT_OUTAGE_SECONDS`. By default this is zero.
    thread::sleep(Duration::from_secs(outage.saturating_sub(seconds)));
    let listed = http::fetch(playback, "GET", "/list?path=cam", "", 20).unwrap();
    assert_eq!((listed.status, listed.header("weft-missing-nodes")), (200, Some("storage")));
    assert!(cluster.nodes[0].log().contains("cannot upload a segment"));
    assert!(prepared[0].exists() && wait_files(&folder, seconds as usize).len() == seconds as usize);
    let url = serde_json::from_str::<serde_json::Value>(&listed.text()).unwrap()[0]["url"].as_str().unwrap().to_owned();
    let [before, after] = ["before.mp4", "after.mp4"].map(|name| home.path().join(name));
    download(&url, &before);

    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    link.restore();
    wait::until("the local files to be deleted", 90, || {
        (files(&folder).is_empty() && !prepared[0].exists()).then_some(())
    });
    download(&url, &after);
    assert!(fs::read(&before).unwrap() == fs::read(&after).unwrap());
    assert!(decode(&after) >= seconds as usize * 25 - 1);
    download(&format!("http://{playback}/get?path=large&start={}&duration=9&format=mp4", date(0)), &after);
    large.assert_in(&after);
    let api = cluster.nodes[0].api_address();
    let listed = listed_segments(api);
    assert!(
        listed.len() == seconds as usize && listed.iter().all(|it| it["nodes"] == json!(["storage"])),
        "{listed:?}"
    );
    assert_eq!((delete_segment(api, &listed[0]), listed_segments(api).len()), (200, listed.len() - 1));
    assert_eq!(cluster.nodes[0].ask("/v3/recordings/list")["itemCount"], 2);
}

#[test]
fn folder_serves_protects_and_expires() {
    let (home, footage, (playback, playback_keys)) =
        (tempfile::tempdir().unwrap(), Footage::new(9), playback_address());
    let (storage, local) = (home.path().join("storage"), home.path().join("recordings"));
    backdate(&footage.record(home.path()));
    backdate(&footage.record_as(home.path(), "yard/ts", RecordingFormat::Mpegts));
    let defaults = format!(
        "recordPath: '{}/{RECORD_PATH}', recordDeleteAfter: 1s, recordUploadPath: '{}'",
        home.path().display(),
        storage.display()
    );
    let paths = "  cam:\n  yard/ts: {recordFormat: mpegts}\n";
    let server = Server::with_paths(&format!("{playback_keys}pathDefaults: {{{defaults}}}\n"), paths);
    server.wait_log(&["ERR", "the folder does not exist"]);
    assert_eq!(files(&local.join("cam")).len(), 3);
    fs::create_dir(&storage).unwrap();
    wait::until("the local files to be deleted", 60, || fs::read_dir(&local).unwrap().next().is_none().then_some(()));

    // An outline is only a cache.
    let stored = stored_files(&storage);
    fs::remove_file(stored[1].with_extension("mp4.outline")).unwrap();
    let url = |path, format| format!("http://{playback}/get?path={path}&start={}&duration=60&format={format}", date(0));
    for (path, format) in [("cam", "mp4"), ("cam", "hls"), ("yard/ts", "hls")] {
        footage.assert_in(url(path, format));
    }
    assert_eq!(server.api("/v3/recordings/list").json()["items"][1]["segments"][2]["start"], date(6));
    let page = server.api("/v3/recordings/segments/cam?limit=2").json();
    assert_eq!((page["items"][1]["duration"].as_f64(), &page["next"]), (Some(3.0), &json!(date(6))));
    let verified = server.api(&format!("/v3/recordings/verify/cam?start={}", date(3))).json();
    assert_eq!(verified["items"], json!([{"node": "storage", "state": "intact", "error": null}]));

    let api = server.api_address();
    let protect = format!("/v3/recordings/protect/cam?start={}&end={}", date(4), date(5));
    assert_eq!(http::post(api, &protect).unwrap().status, 200);
    let listed = listed_segments(api);
    assert_eq!([0, 1].map(|index| delete_segment(api, &listed[index])), [200, 400]);
    let change = json!({"recordUploadDeleteAfter": "2s"}).to_string();
    let changed = http::send("PATCH", api, "/v3/config/paths/patch/cam", &change, Duration::from_secs(20)).unwrap();
    assert_eq!(changed.status, 200, "{}", changed.body);
    wait::until("the retention", 30, || (stored_files(&storage) == stored[1..2]).then_some(()));
    footage.assert_in(url("yard/ts", "hls"));
}
