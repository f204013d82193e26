//! Chromium logs in to the console through oauth2-proxy and an OpenID provider.

use serde_json::json;
use weft_tests::clients::{Client, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{browser, ports, tools};

use super::audit::summaries;
use super::setup::MEDIA;

#[test]
fn staff_use_the_console_through_oauth2_proxy() {
    let _limit = Deadline::seconds(300);
    let [proxy, issuer] = [(); 2].map(|()| format!("http://127.0.0.1:{}", ports::tcp()));
    let roles = json!([
        {"claim": "realm_access.roles", "value": "guard", "permissions": [{"action": "read", "path": "~^shop/"}]},
        {"claim": "realm_access.roles", "value": "admin", "permissions": [{"action": "read"}, {"action": "api"}]},
    ]);
    let server = Server::with(&format!(
        "authMethod: jwt\nauthJWTJWKS: {issuer}/jwks\nauthJWTIssuer: {issuer}\nauthJWTAudience: weft\n\
         authJWTHeader: Authorization\nauthJWTRoles: {roles}\nauthJWTExclude: [{{action: publish}}]\n\
         apiTrustedProxies: [127.0.0.1]"
    ));
    let _cameras = ["shop/door", "shop/till", "vault"].map(|path| {
        let camera = Client::Ffmpeg.publish_looping(&server, Transport::Tcp, path, MEDIA);
        server.wait_ready(path);
        camera
    });

    let mut script = browser::script("single-sign-on.mjs");
    script.arg(tools::oauth2_proxy()).args([proxy, issuer, format!("http://{}", server.api_address())]);
    script.arg(tools::target().join("screenshots"));
    browser::finish_script(script, 240);

    server.wait_log(&["reader left: permission revoked", "shop/till"]);
    let trail = summaries(&server.api("/cluster/audit?itemsPerPage=1000").json(), &["user", "act", "object", "result"]);
    for entry in [
        "gina@example.com login  ok",
        "gina@example.com read shop/door ok",
        "gina@example.com read vault refused",
        "adam@example.com change own ok",
    ] {
        assert!(trail.iter().any(|found| found == entry), "{entry}: {trail:#?}");
    }
}
