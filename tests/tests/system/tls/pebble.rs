//! Pebble, the test CA of Let's Encrypt, and its DNS server. The ports are fixed, so use it only in `namespace::alone`.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::process::Process;
use weft_tests::server::certificate;
use weft_tests::{http, tools, wait};

/// A CA that validates on ports 80 and 443. `N.test` resolves to `127.0.0.N` for N from 1 to 3.
pub(super) struct Pebble {
    authority: Process,
    _names: Process,
    folder: TempDir,
}

const BINDING_KEY: &str = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3JldA";

impl Pebble {
    /// Starts a CA whose certificates are valid for `seconds`.
    pub(super) fn start(seconds: u32) -> Self {
        let folder = TempDir::new().unwrap();
        let command = |program: &str, line: &str| {
            let mut command = Command::new(program);
            command.args(line.split_whitespace()).current_dir(folder.path());
            command
        };
        certificate(folder.path());
        tools::run(&mut command(
            "openssl",
            "req -x509 -CA server.crt -CAkey server.key -key server.key -subj /CN=pebble -out https.crt \
             -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
        ));
        let settings = json!({"pebble": {
            "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
            "certificate": "https.crt", "privateKey": "server.key",
            "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": seconds,
            "externalAccountBindingRequired": true, "externalAccountMACKeys": {"weft": BINDING_KEY},
        }});
        std::fs::write(folder.path().join("pebble.json"), settings.to_string()).unwrap();
        let names = command("pebble-challtestsrv", "-http01= -https01= -tlsalpn01= -defaultIPv6=");
        let mut pebble = command("pebble", "-strict -config pebble.json -dnsserver 127.0.0.1:8053");
        pebble.envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0"), ("NO_PROXY", "*")]);
        let (_names, authority) = (Process::start("the name server", names), Process::start("Pebble", pebble));
        for port in [8053, 8055, 14000, 15000] {
            wait::until(format_args!("port {port}"), 60, || TcpStream::connect(("127.0.0.1", port)).ok());
        }
        for n in 1..=3 {
            let record = json!({"host": format!("{n}.test"), "addresses": [format!("127.0.0.{n}")]}).to_string();
            http::send("POST", ([127, 0, 0, 1], 8055).into(), "/add-a", &record, Duration::from_secs(20)).unwrap();
        }
        tools::run(&mut command(
            "curl",
            "-fsS --noproxy * --cacert server.crt -o root.crt https://127.0.0.1:15000/roots/0",
        ));
        Self { authority, _names, folder }
    }

    /// Returns the configuration that makes a node order from this CA.
    pub(super) fn keys(&self, domains: &str) -> String {
        format!(
            "acme: yes\nacmeDomains: [{domains}]\nacmeDirectory: https://127.0.0.1:14000/dir\nacmeCAFile: {}\n\
             acmeEmail: ops@weft.test\nacmeEABKeyID: weft\nacmeEABKey: {BINDING_KEY}\n",
            self.folder.path().join("server.crt").display()
        )
    }

    /// How many certificates it has issued.
    pub(super) fn issued(&self) -> usize {
        self.authority.log().matches("Issued certificate serial").count()
    }

    /// How many requests it has received at a route such as `/sign-me-up`.
    pub(super) fn requests(&self, route: &str) -> usize {
        self.authority.log().matches(&format!("POST {route}")).count()
    }

    /// Returns the certificate served at an address, after verifying that this CA issued it for `1.test`.
    pub(super) fn served_at(&self, address: &str) -> String {
        let mut openssl = Command::new("openssl");
        openssl.args(
            "s_client -verify_return_error -no_check_time -CAfile root.crt -verify_hostname 1.test -connect".split(' '),
        );
        let output = tools::run(openssl.arg(address).current_dir(self.folder.path()));
        output.split("CERTIFICATE-----").nth(1).expect("a certificate").to_owned()
    }
}
