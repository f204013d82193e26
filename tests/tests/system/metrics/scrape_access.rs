//! Permissions, proxies, browsers, HTTPS and reloads on the metrics port.

use std::net::TcpStream;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use super::{free_address, scrape};

/// Returns the response status followed by the allowed CORS origin.
fn curl(server: &Server, url: &str, arguments: &str) -> String {
    let mut curl = Command::new("curl");
    curl.args("-sL --noproxy * --cacert server.crt -o page -w".split(' ')).current_dir(server.folder());
    tools::run(curl.args(["%{http_code}%header{access-control-allow-origin}", url]).args(arguments.split_whitespace()))
}

#[test]
fn default_allows_only_direct_local_scrapes() {
    let _limit = Deadline::seconds(120);
    let (metrics, keys) = free_address();
    let server = Server::with(&keys);
    for (arguments, expected) in [
        ("", "200"),
        ("-H X-Forwarded-For:192.0.2.1", "401"),
        ("-H X-Real-IP:127.0.0.1", "401"),
        ("--http1.0", "401"),
        ("-H Origin:https://other.example", "200"),
        ("-A Mozilla/5.0", "200"),
        ("-A Mozilla/5.0 -H Host:other.example", "403"),
        ("-X POST", "404"),
    ] {
        assert_eq!(curl(&server, &format!("http://{metrics}/metrics"), arguments), expected, "{arguments}");
    }
}

#[test]
fn reload_applies_port_https_and_users() {
    let _limit = Deadline::seconds(120);
    let (server, (metrics, keys)) = (Server::start(), free_address());
    let reload = |keys: &str| server.rewrite(&server.ports().configuration(keys));
    reload(&keys);
    scrape(metrics, "");
    let guarded = "
metricsEncryption: yes
metricsTrustedProxies: [127.0.0.1]
metricsAllowOrigins: ['https://ours.example']
authInternalUsers:
- {user: scraper, pass: one, permissions: [{action: metrics}]}
- {user: admin, pass: two, permissions: [{action: api}]}
- {user: any, ips: [192.0.2.1], permissions: [{action: metrics}]}";
    reload(&(keys + guarded));
    server.wait_log(&["configuration reloaded", "metricsEncryption"]);
    wait::until("the redirect", 30, || http::get(metrics, "/metrics").ok().filter(|answer| answer.status == 307));
    for (arguments, expected) in [
        ("", "401"),
        ("-u scraper:one", "200"),
        ("-u scraper:one -H Origin:https://ours.example", "200https://ours.example"),
        ("-H X-Forwarded-For:192.0.2.1", "200"),
        ("-H X-Forwarded-For:192.0.2.2", "401"),
        ("-u scraper:two", "401"),
        ("-u admin:two", "401"),
    ] {
        assert_eq!(curl(&server, &format!("https://{metrics}/metrics"), arguments), expected, "{arguments}");
    }
    reload("");
    wait::until("the port to close", 30, || TcpStream::connect(metrics).err());
}
