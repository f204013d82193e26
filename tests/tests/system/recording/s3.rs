//! An S3 server, behind a proxy that records its requests and can play the faults of other services.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use weft_tests::cluster::Setup;
use weft_tests::mock::MockServer;
use weft_tests::process::Process;
use weft_tests::{http, ports, rust_files, tools, wait};

pub(super) const USER: &str = "weft-test";
pub(super) const PASSWORD: &str = "weft-test-password";

/// Starts moto, with the buckets `video` and `locked`.
fn start_server(address: SocketAddr) -> Process {
    let mut command = Command::new(tools::python());
    command.arg(rust_files::root().join("tests/kit/s3_server.py"));
    command.args([&address.port().to_string(), USER, PASSWORD]);
    let mut server = Process::start("the S3 server", command);
    wait::until("the S3 server", 60, || {
        server.assert_running();
        TcpStream::connect(address).ok()
    });
    server
}

/// How the proxy handles a request.
#[derive(Clone, Copy)]
pub(super) enum Treatment {
    Forward,
    Refuse,
    Hang,
    /// Forwards it, and inserts this before the end of the listing.
    ExtendListing(&'static str),
}

/// Chooses by the head of a request.
type Rule = fn(&str) -> Treatment;

pub(super) struct S3Service {
    pub(super) home: TempDir,
    pub(super) address: SocketAddr,
    proxy: MockServer,
    /// The rule, and the first line of each request.
    state: Arc<Mutex<(Rule, Vec<String>)>>,
    _server: Process,
}

impl S3Service {
    pub(super) fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
        let state = Arc::new(Mutex::new(((|_| Treatment::Forward) as Rule, Vec::new())));
        let shared = state.clone();
        let proxy = MockServer::start(move |client, _| relay(&client, address, &shared));
        Self { _server: start_server(address), home, address, proxy, state }
    }

    /// A node with the credentials.
    pub(super) fn node() -> Setup {
        Setup::new("a").with_variable("AWS_ACCESS_KEY_ID", USER).with_variable("AWS_SECRET_ACCESS_KEY", PASSWORD)
    }

    /// The `recordUploadPath` of a bucket, through the proxy.
    pub(super) fn location(&self, bucket: &str) -> String {
        format!("s3://{bucket}?endpoint=http://{}", self.proxy.address())
    }

    pub(super) fn set_rule(&self, rule: Rule) {
        self.state.lock().unwrap().0 = rule;
    }

    /// The first lines of the requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().unwrap().1)
    }

    pub(super) fn keys(&self, bucket: &str) -> Vec<String> {
        self.inspect(&format!("/_keys/{bucket}")).text().lines().map(str::to_owned).collect()
    }

    /// The keys of the segments in a folder, such as `video/cam`. The first part names the bucket.
    pub(super) fn segments(&self, folder: &str) -> Vec<String> {
        let (bucket, prefix) = folder.split_once('/').unwrap_or((folder, ""));
        self.keys(bucket).into_iter().filter(|key| key.starts_with(prefix) && key.ends_with(".mp4")).collect()
    }

    pub(super) fn content(&self, bucket: &str, key: &str) -> Vec<u8> {
        self.inspect(&format!("/_object/{bucket}/{key}")).body
    }

    /// Waits until a folder has this many segments.
    pub(super) fn wait_segments(&self, folder: &str, count: usize) {
        wait::until(format_args!("{count} segments in {folder}"), 60, || {
            (self.segments(folder).len() == count).then_some(())
        });
    }

    fn inspect(&self, target: &str) -> http::BinaryAnswer {
        let response = http::fetch(self.address, "GET", target, "", 30).unwrap();
        assert_eq!(response.status, 200, "{target}");
        response
    }
}

/// Serves one request.
fn relay(mut client: &TcpStream, server: SocketAddr, state: &Mutex<(Rule, Vec<String>)>) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    let lines: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
    let Some(first) = lines.first() else { return Ok(()) };
    let head = lines.join("\r\n");
    let length = lines.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let rule = {
        let mut state = state.lock().unwrap();
        state.1.push(first.clone());
        state.0
    };
    let extra = match rule(&head) {
        Treatment::Refuse => {
            return write!(client, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        }
        Treatment::Hang => return io::copy(&mut reader, &mut io::sink()).map(drop),
        Treatment::ExtendListing(extra) => Some(extra),
        Treatment::Forward => None,
    };
    let mut upstream = TcpStream::connect(server)?;
    upstream.write_all(&[format!("{head}\r\nConnection: close\r\n\r\n").as_bytes(), &body].concat())?;
    let Some(extra) = extra else { return io::copy(&mut upstream, &mut client).map(drop) };
    let response = io::read_to_string(upstream)?;
    let listing = response.split_once("\r\n\r\n").unwrap_or_default().1;
    let listing = listing.replace("</ListBucketResult>", &format!("{extra}</ListBucketResult>"));
    write!(client, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{listing}", listing.len())
}
