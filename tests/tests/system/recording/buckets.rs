//! Uploads to S3 services as they are: with versions, locks, other people's keys and a price for each request.

use std::fs;
use std::time::Duration;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::{http, wait};

use super::s3::{S3Service, Treatment};
use super::support::{assert_says, change, recordings, wait_no_problem, wait_problem, wait_status, write_days};
use super::{SHORT, playback_address, publish, wait_spans};

/// Starts a node whose files are in the service's folder, below `r`.
fn start(service: &S3Service, setup: Setup, location: &str) -> Cluster {
    let home = service.home.path().display();
    let defaults = format!("recordPath: '{home}/r/%path/%s', recordDeleteAfter: 0s, recordUploadPath: '{location}'");
    Cluster::with(&[setup.with(&format!("pathDefaults: {{{defaults}}}"))])
}

fn prepare(service: &S3Service, path: &str, days: std::ops::Range<u64>) {
    write_days(&service.home.path().join("r").join(path), days);
}

#[test]
fn faults_affect_only_their_own_folder_object_or_bucket() {
    let service = S3Service::start();
    service.set_rule(|head| match head.lines().next().unwrap_or_default() {
        line if line.contains("prefix=private") => Treatment::Refuse,
        line if line.starts_with("DELETE /video/archive/") => Treatment::Refuse,
        line if line.contains("list-type=2") && !line.contains("prefix=") => Treatment::ExtendListing(
            "<CommonPrefixes><Prefix>odd//</Prefix></CommonPrefixes>\
             <CommonPrefixes><Prefix>private/</Prefix></CommonPrefixes>",
        ),
        _ => Treatment::Forward,
    });
    ["archive", "cam", "typo"].into_iter().for_each(|path| prepare(&service, path, 0..3));
    let setup = S3Service::node().with_path("tick", "recordUploadDeleteAfter: 2s");
    let setup = setup.with_path("typo", &format!("recordUploadPath: '{}'", service.location("vidoe")));
    let cluster = start(&service, setup, &service.location("video"));
    let api = cluster.nodes[0].api_address();
    assert!(wait_problem(api, "unreadable").contains("s3://video/private/"));
    assert!(wait_problem(api, "storageDown").contains("s3://vidoe/: the bucket does not exist"));
    wait_start(api, "folderUnreadable", &["s3://video/private/"]);
    service.wait_segments("video", 6);

    change(api, "PATCH", "pathdefaults/patch", &json!({"recordUploadDeleteAfter": "1d"}));
    service.wait_segments("video/cam", 1);
    assert!(wait_problem(api, "undeletable").contains("2 segments"));
    wait_start(api, "footageUndeletable", &["2 segments"]);
    fs::remove_dir_all(service.home.path().join("r")).unwrap();
    let names = wait_status(api, "the stored paths", |_| {
        let list = http::get(api, "/v3/recordings/list").ok()?.json();
        Some(list["items"].as_array()?.iter().map(|item| item["name"].clone()).collect::<Vec<_>>())
    });
    assert_eq!(names, ["archive", "cam"]);

    service.set_rule(|_| Treatment::Forward);
    service.wait_segments("video", 2);
    wait_no_problem(api, "undeletable");
    wait_no_problem(api, "unreadable");
    wait_end(api, "footageUndeletable");
    wait_end(api, "folderUnreadable");
}

#[test]
fn locked_bucket_gets_checksums_and_warns_of_versions() {
    let service = S3Service::start();
    // As AWS does with Object Lock.
    service.set_rule(|head| {
        let is_refused = head.starts_with("PUT") && !head.contains("x-amz-checksum-sha256");
        if is_refused { Treatment::Refuse } else { Treatment::Forward }
    });
    prepare(&service, "cam", 0..1);
    let location = service.location("locked");
    let cluster = start(&service, S3Service::node(), &location);
    let api = cluster.nodes[0].api_address();
    assert!(wait_problem(api, "uploadFails").contains("403"));
    wait_start(api, "uploadFailing", &["403"]);
    let upload_to = |location: String| {
        let keys = json!({"recordUploadPath": location});
        assert_eq!(cluster.nodes[0].send_as_owner("PATCH", "/v3/config/pathdefaults/patch", &keys).status, 200);
    };
    upload_to(format!("{location}&checksum=sha256"));
    service.wait_segments("locked", 1);
    wait_no_problem(api, "uploadFails");
    wait_end(api, "uploadFailing");
    // Only a deletion shows versions, because some services without them give each upload a version id.
    wait_no_problem(api, "versioned");
    let keys = json!({"recordUploadDeleteAfter": "1s"});
    change(api, "PATCH", "pathdefaults/patch", &keys);
    assert!(wait_problem(api, "versioned").contains("lifecycle rule"));
    wait_start(api, "storageVersioned", &["lifecycle rule"]);
    upload_to(service.location("video"));
    assert_says(recordings(api, "forget s3://locked --yes"), 0, &["Forgot"]);
    wait_end(api, "storageVersioned");
}

#[test]
fn uploads_and_open_pages_cause_no_listings() {
    let service = S3Service::start();
    let (playback, keys) = playback_address();
    let setup = S3Service::node().with_all_protocols().with(&keys).with_path("cam", SHORT);
    let cluster = start(&service, setup, &service.location("video"));
    let _publisher = publish(&cluster.nodes[0], "cam");
    let is_upload = |line: &&String| line.starts_with("PUT") && line.contains(".mp4 ");
    wait::until("an upload", 60, || service.take_requests().iter().any(|line| is_upload(&line)).then_some(()));
    wait_spans(playback, "cam", 1, 0.1);
    let poll =
        || assert_eq!(http::get(cluster.nodes[0].hls_address(), "/cam/~playback/list?path=cam").unwrap().status, 200);
    poll();
    service.take_requests();
    let mut requests = Vec::new();
    wait::polling(Duration::from_millis(500), "six uploads", 60, || {
        poll();
        requests.extend(service.take_requests());
        (requests.iter().filter(is_upload).count() >= 6).then_some(())
    });
    let uploads = requests.iter().filter(is_upload).count();
    // The day may change, and its folder is then listed once.
    assert!(requests.iter().filter(|line| line.contains("list-type")).count() <= 1, "{requests:#?}");
    assert!(requests.len() <= 3 * (uploads + 2), "{requests:#?}");
}
