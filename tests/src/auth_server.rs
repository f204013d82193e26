//! An operator's authentication server: an endpoint for `authMethod: http`, and an issuer of JWTs.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};

use crate::mock::MockServer;

/// The password of all users. Each action has one user, named after the action.
pub const PASSWORD: &str = "s3cret";

/// Serves until dropped.
#[derive(Debug)]
pub struct AuthServer {
    server: MockServer,
    state: Arc<Mutex<State>>,
}

/// How the server treats requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthBehaviour {
    /// It checks user and password, and serves its key.
    Normal,
    /// Responds to every request with this status.
    Status(u16),
    /// Responds to every request with 200 and this body.
    Body(&'static str),
    /// Responds with this status and body if the token is [`PASSWORD`], and otherwise refuses.
    ForToken(u16, &'static str),
    /// Like `Normal`, and lists these paths to a client with the right password.
    Paths(&'static [&'static str]),
    /// It admits everybody after this time.
    Late(Duration),
    /// It never answers.
    Hang,
}

#[derive(Debug)]
struct State {
    behaviour: AuthBehaviour,
    requests: Vec<Value>,
    key: EcdsaKeyPair,
    key_id: u32,
}

impl AuthServer {
    /// Starts the server on a free port.
    pub fn start() -> Self {
        let state = State { behaviour: AuthBehaviour::Normal, requests: Vec::new(), key: new_key(), key_id: 0 };
        let state = Arc::new(Mutex::new(state));
        let shared = state.clone();
        Self { server: MockServer::start(move |stream, _| serve(&stream, &shared)), state }
    }

    /// The URL of `auth`, of `jwks`, or of `moved`, which redirects to `auth`.
    pub fn url(&self, route: &str) -> String {
        format!("http://{}/{route}", self.server.address())
    }

    /// Sets the behaviour for subsequent requests.
    pub fn behave(&self, behaviour: AuthBehaviour) {
        lock(&self.state).behaviour = behaviour;
    }

    /// The bodies of all requests so far; null for a GET.
    pub fn requests(&self) -> Vec<Value> {
        lock(&self.state).requests.clone()
    }

    /// Replaces the signing key.
    pub fn rotate_key(&self) {
        let mut state = lock(&self.state);
        (state.key, state.key_id) = (new_key(), state.key_id + 1);
    }

    /// A JWT for an action, whose subject has the action's name. `more` adds or replaces claims.
    pub fn token(&self, action: &str, more: &Value) -> String {
        let mut claims = json!({"sub": action, "mediamtx_permissions": [{"action": action}]});
        more.as_object().into_iter().flatten().for_each(|(name, value)| claims[name] = value.clone());
        let state = lock(&self.state);
        let header = json!({"alg": "ES256", "kid": state.key_id.to_string()});
        let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = state.key.sign(&SystemRandom::new(), signed.as_bytes()).expect("sign");
        format!("{signed}.{}", BASE64.encode(signature))
    }
}

/// The current time as a JWT timestamp.
pub fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs()
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let head: Vec<String> =
            (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(route) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
        let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        reader.read_exact(&mut body)?;
        let behaviour = lock(state).behaviour;
        if let AuthBehaviour::Late(delay) = behaviour {
            std::thread::sleep(delay);
        }
        let answer = lock(state).answer(route, serde_json::from_slice(&body).unwrap_or_default());
        if let Some((status, body)) = answer {
            let length = body.len();
            let response = format!("HTTP/1.1 {status} -\r\nLocation: auth\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes())?;
        }
    }
}

impl State {
    fn answer(&mut self, route: &str, request: Value) -> Option<(u16, String)> {
        let is_allowed = request["user"] == request["action"] && request["password"] == PASSWORD;
        let has_password = request["password"] == PASSWORD;
        let has_token = request["token"] == PASSWORD;
        self.requests.push(request);
        Some(match (self.behaviour, route) {
            (AuthBehaviour::Hang, _) => return None,
            (AuthBehaviour::Late(_), _) => (200, String::new()),
            (AuthBehaviour::Status(status), _) => (status, String::new()),
            (AuthBehaviour::Body(body), _) => (200, body.to_owned()),
            (AuthBehaviour::ForToken(status, body), _) if has_token => (status, body.to_owned()),
            (AuthBehaviour::Paths(paths), _) if !is_allowed => {
                (401, json!({"paths": if has_password { paths } else { &[] }}).to_string())
            }
            (_, "/jwks") => (200, self.jwks().to_string()),
            (_, "/moved") => (307, String::new()),
            _ => (if is_allowed { 200 } else { 401 }, String::new()),
        })
    }

    fn jwks(&self) -> Value {
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
        let (x, y, kid) = (BASE64.encode(x), BASE64.encode(y), self.key_id.to_string());
        json!({"keys": [{"kty": "EC", "crv": "P-521", "kid": "large"}, {"kty": "EC", "crv": "P-256", "kid": kid, "x": x, "y": y}]})
    }
}

fn new_key() -> EcdsaKeyPair {
    EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("make a key")
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no thread panics")
}
