//! Series names, labels and filters match MediaMTX.
//!
//! `mediamtx-series.txt` lists the series that MediaMTX exports with the same clients. If `MEDIAMTX_BIN` is set, the
//! test runs that binary and regenerates the list.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::publisher::Publisher;
use weft_tests::rust_files::root;
use weft_tests::server::{Ports, Server, certificate};
use weft_tests::{ports, tools, wait};

use super::{free_address, is_own, scrape, series, wait_positive};

/// Starts a publisher and one reader per protocol, and waits until all readers receive media.
fn start_clients(ports: Ports, folder: &Path, metrics: SocketAddr) -> Process {
    let url = |scheme, port| format!("{scheme}://127.0.0.1:{port}/live/cam");
    let readers = [
        url("rtsp", ports.rtsp),
        url("rtsps", ports.rtsps),
        url("rtmp", ports.rtmp),
        url("rtmps", ports.rtmps),
        url("http", ports.hls) + "/index.m3u8",
        url("whep", ports.webrtc),
        url("srt", ports.srt),
    ];
    let mut command = Command::new(tools::chaos());
    command.args("load -q --bitrate 50k --fps 10 --gop 500ms --duration 5m --ca server.crt --readers 7".split(' '));
    command.args(["--publish", &readers[0]]).args(readers.iter().flat_map(|url| ["--read", url])).current_dir(folder);
    let clients = Process::start("weft-chaos", command);
    for group in ["rtsp_sessions", "rtsps_sessions", "rtmp_conns", "rtmps_conns", "hls_muxers", "webrtc_sessions"] {
        wait_positive(metrics, &format!("{group}_outbound_bytes{{"));
    }
    wait::until("all readers", 60, || {
        let page = scrape(metrics, "");
        (page.matches("\npaths_readers{").count() >= 7 && !page.contains("\"idle\"")).then_some(())
    });
    clients
}

/// Returns the series with their labels, omitting label values that vary between runs.
fn shapes(metrics: SocketAddr) -> BTreeSet<String> {
    let page = scrape(metrics, "") + &scrape(metrics, "?type=forward_dests");
    let shape = |series: &str| {
        let parts = series.split_terminator(['{', ',', '}']).map(|part| match part.split_once('=') {
            Some((name @ ("id" | "remoteAddr"), _)) => name,
            _ => part,
        });
        parts.collect::<Vec<_>>().join(" ") + "\n"
    };
    series(&page).filter(|(name, _)| !is_own(name)).map(|(series, _)| shape(series)).collect()
}

fn shapes_of_mediamtx(program: &OsStr) -> String {
    let (folder, ports, (metrics, keys)) = (tempfile::tempdir().unwrap(), Ports::free(), free_address());
    certificate(folder.path());
    let others =
        ["moqHTTP2", "moqHTTP3", "moqQUIC"].map(|key| format!("{key}Address: 127.0.0.1:{}\n", ports::tcp_and_udp()));
    let configuration = ports.configuration(&keys).replace("moq: no\n", &others.concat()) + "  unused:\n";
    fs::write(folder.path().join("mediamtx.yml"), configuration).unwrap();
    let mut command = Command::new(program);
    command.current_dir(folder.path());
    let mut server = Process::start("MediaMTX", command);
    server.wait_output("its API", 30, |log| log.contains("[API]"));
    let _clients = start_clients(ports, folder.path(), metrics);
    shapes(metrics).into_iter().collect()
}

#[test]
fn series_match_for_every_protocol() {
    let _limit = Deadline::seconds(180);
    let list = root().join("tests/tests/system/metrics/mediamtx-series.txt");
    if let Some(program) = std::env::var_os("MEDIAMTX_BIN") {
        fs::write(&list, shapes_of_mediamtx(&program)).unwrap();
    }
    let (metrics, keys) = free_address();
    let server = Server::with_paths(&keys, "  unused:\n");
    let _clients = start_clients(server.ports(), server.folder(), metrics);
    let expected: BTreeSet<_> = fs::read_to_string(list).unwrap().split_inclusive('\n').map(str::to_owned).collect();
    let found = shapes(metrics);
    assert!(found == expected, "missing: {:#?}\nextra: {:#?}", &expected - &found, &found - &expected);
}

#[test]
fn filters_and_per_session_switch() {
    let _limit = Deadline::seconds(120);
    let (metrics, keys) = free_address();
    let server = Server::with(&format!("{keys}pathDefaults: {{runOnReady: 'false'}}"));
    let _publishers = ["a/1?token=s3cret", "a/2"].map(|path| Publisher::start(server.rtsp_address(), path).unwrap());
    let id = server.api("/v3/rtspsessions/list").json()["items"][0]["id"].as_str().unwrap().to_owned();
    for (query, part, count) in [
        ("?type=paths", "paths", 14),
        ("?path=a%2F2", "name=\"a/2\"", 7),
        (&format!("?rtsp_session={id}"), &*id, 23),
        ("?path=other", "", 0),
        ("?type=rtmp_conns&path=a/2", "", 0),
    ] {
        let page = scrape(metrics, query);
        assert!(
            series(&page).count() == count && series(&page).all(|(name, _)| name.contains(part)),
            "{query}: {page}"
        );
    }
    assert!(series(&scrape(metrics, "?type=weft")).all(|(name, _)| is_own(name)));
    assert!(!scrape(metrics, "").contains("s3cret"));
    wait_positive(metrics, "weft_hook_commands_total{event=\"failed\"}");

    server.rewrite(&server.ports().configuration(&format!("{keys}metricsPerSession: no")));
    let page = wait::until("the reload", 30, || Some(scrape(metrics, "")).filter(|page| !page.contains("{id=")));
    assert!(page.contains("\nrtsp_sessions 2\n") && page.contains("\npaths{name=\"a/2\""), "{page}");
}

#[test]
fn chunked_page_lists_each_path_once() {
    let _limit = Deadline::seconds(120);
    let (metrics, keys) = free_address();
    let server = Server::with(&format!("{keys}readTimeout: 2m"));
    let claim = |number| weft_tests::publisher::claim(server.rtsp_address(), &format!("cam{number}")).unwrap();
    let _publishers: Vec<_> = (0..150).map(claim).collect();
    let page = scrape(metrics, "");
    assert_eq!(page.matches("\npaths{").count(), 150);
    assert_eq!(series(&page).map(|(name, _)| name).collect::<BTreeSet<_>>().len(), series(&page).count());
}
