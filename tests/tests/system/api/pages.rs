//! The built-in pages and their scripts load once, and compressed.

use std::process::{Command, Stdio};

use weft_tests::http::fetch;
use weft_tests::server::Server;
use weft_tests::tools;

#[test]
fn files_are_compressed_and_sent_once() {
    let server = Server::start();
    let files = [
        (server.hls_address(), &["/cam/", "/cam/player.js", "/weft-player.js"][..]),
        (server.webrtc_address(), &["/cam/", "/cam/reader.js", "/cam/publish", "/cam/publisher.js"]),
        (server.api_address(), &["/console/", "/console/shared.js", "/console/base.css", "/console/shell/main.js"]),
    ];
    let mut tags = std::collections::BTreeSet::new();
    for (port, file) in files.into_iter().flat_map(|(port, files)| files.iter().map(move |file| (port, file))) {
        let get = |headers: &str| fetch(port, "GET", file, headers, 20).unwrap();
        let (plain, compressed) = (get(""), get("Accept-Encoding: gzip, br\r\n"));
        assert_eq!((plain.status, plain.header("content-encoding")), (200, None), "{file}");
        assert!(compressed.body.len() < plain.body.len() * 2 / 3, "{file}");
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--compressed", &format!("http://{port}{file}")]).stdin(Stdio::null());
        assert_eq!(tools::run(&mut curl).trim(), plain.text().trim(), "{file}");

        let tag = compressed.header("etag").unwrap();
        let again = get(&format!("If-None-Match: {tag}\r\n"));
        assert_eq!((again.status, again.body.len()), (304, 0), "{file}");
        assert_eq!(get("If-None-Match: W/\"of-another-release\"\r\n").body, plain.body, "{file}");
        assert!(tags.insert(tag.to_owned()), "{file} has the content of another file");
    }
}

#[test]
fn refused_page_has_its_login_form_in_spite_of_a_cache() {
    let server = Server::with("authInternalUsers: [{user: ann, pass: secret, permissions: [{action: read}]}]");
    for port in [server.hls_address(), server.webrtc_address()] {
        let headers = "Accept: text/html\r\nSec-Fetch-Mode: navigate\r\nIf-None-Match: *\r\n";
        let refusal = fetch(port, "GET", "/cam/", headers, 20).unwrap();
        assert!(refusal.status == 401 && refusal.text().contains("<form"), "{}", refusal.text());
    }
}
