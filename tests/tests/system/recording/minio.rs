//! Uploads to MinIO. These tests are in the long tier, because only conda-forge packages it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::process::Process;
use weft_tests::{http, ports, rust_files, tools, wait};

use super::s3::{PASSWORD, USER};
use super::storage::check_outage_in_mid_upload;
use super::support::{assert_says, change, recordings, write_days};

/// A server without buckets.
struct Minio {
    _server: Process,
    home: TempDir,
    address: SocketAddr,
}

impl Minio {
    fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
        let mut command = Command::new(tools::minio());
        command.args(["server", "--quiet", "--address", &address.to_string(), "data"]).current_dir(home.path());
        command.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", PASSWORD)]).env("HOME", home.path());
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let server = Process::start("minio", command);
        wait::until("MinIO", 60, || http::get(address, "/minio/health/cluster").ok().filter(|it| it.status == 200));
        Self { _server: server, home, address }
    }

    /// Runs a shell script in which `mc` knows this server as `nas`.
    fn administer(&self, script: &str) -> String {
        let script = format!("mc() {{ '{}' \"$@\"; }}\n{script}", tools::minio_client().display());
        let mut shell = Command::new("sh");
        shell.env("MC_HOST_nas", format!("http://{USER}:{PASSWORD}@{}", self.address));
        shell.env("HOME", self.home.path()).current_dir(self.home.path());
        tools::run(shell.args(["-ec", &script]))
    }

    fn wait_segments(&self, count: usize) {
        wait::polling(Duration::from_millis(500), format_args!("{count} segments"), 60, || {
            let listing = self.administer("mc ls --recursive nas/video");
            (listing.lines().filter(|line| line.ends_with(".mp4")).count() == count).then_some(())
        });
    }
}

#[test]
fn recipe_for_minio_works() {
    let manual = fs::read_to_string(rust_files::root().join("docs/record/storage.md")).unwrap();
    let recipe = manual.split_once("### MinIO").unwrap().1;
    let block = |language| recipe.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0;
    let minio = Minio::start();
    minio.administer(&format!("SECRET=a-long-secret\n{}", block("sh")));

    let location = block("yaml").split_once("recordUploadPath: ").unwrap().1.lines().next().unwrap();
    let location = location.replace("nas.example.com:9000", &minio.address.to_string());
    let folder = minio.home.path().join("recordings");
    write_days(&folder.join("cam"), 0..3);
    let defaults = format!(
        "pathDefaults: {{recordPath: '{}/%path/%s', recordDeleteAfter: 0s, recordUploadPath: '{location}'}}",
        folder.display()
    );
    let setup = Setup::new("a").with_variable("AWS_ACCESS_KEY_ID", "weft");
    let setup = setup.with_variable("AWS_SECRET_ACCESS_KEY", "a-long-secret");
    let cluster = Cluster::with(&[setup.with_path("tick", "recordUploadDeleteAfter: 2s").with(&defaults)]);
    minio.wait_segments(3);
    let api = cluster.nodes[0].api_address();
    change(api, "PATCH", "pathdefaults/patch", &json!({"recordUploadDeleteAfter": "1d"}));
    minio.wait_segments(1);
    assert_says(recordings(api, "verify"), 0, &["0 damaged"]);
    assert_eq!(cluster.nodes[0].ask("/v3/recordings/status")["problems"], json!([]));
}

#[test]
fn outage_in_mid_upload_loses_nothing() {
    let minio = Minio::start();
    minio.administer("mc mb nas/video");
    check_outage_in_mid_upload(minio.address);
}
