//! `oxvif-camera PORT`: a camera that checks logins, and takes `admin` with the password `admin`.

#[tokio::main]
async fn main() {
    let port = std::env::args().nth(1).and_then(|port| port.parse().ok()).expect("a port");
    let _server = oxvif::mock::MockServer::builder().port(port).enforce_auth(true).start().await.expect("listen");
    println!("ready");
    std::future::pending().await
}
