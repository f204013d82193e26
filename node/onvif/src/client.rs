//! Adds the login to a device's requests, and finds the form that it takes, within the budget of refused logins.

use std::time::Duration;

use hyper::Method;
use parking_lot::Mutex;
use url::Url;
use uuid::Uuid;
use weft_base::text::length;
use weft_proto::challenge::HttpChallenge;
use weft_proto::onvif::{SoapFault, UsernameToken, XmlElement, media};
use weft_proto::time::WallClock;
use weft_serve::logins::{LoginAccount, LoginHold, LoginUse};
use weft_serve::pull::{PullContext, http, login};

use crate::error::OnvifError;
use crate::transport::{SoapCall, SoapCredentials, SoapReply, SoapTransport};

/// Offsets of the clock that differ by less than this count as the same, in microseconds.
const CLOCK_TOLERANCE: u64 = 3_000_000;

/// The client of one device.
pub(crate) struct SoapClient {
    pub(crate) transport: SoapTransport,
    login: Option<((String, String), LoginAccount)>,
    memory: Mutex<SoapLoginMemory>,
}

#[derive(Default)]
struct SoapLoginMemory {
    /// The form for the next request, and the one that has last worked.
    next: Option<SoapLoginForm>,
    accepted: Option<SoapLoginForm>,
    challenge: Option<HttpChallenge>,
    /// How far the camera says that its clock is ahead, in microseconds.
    clock_offset: Option<i64>,
    /// Counts the changes of the clock and of the accepted form.
    revision: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SoapLoginForm {
    /// The clock that dates a token in the SOAP header, if one is sent.
    token: Option<TokenClock>,
    answers_challenge: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TokenClock {
    Camera,
    /// Some cameras report their local time as UTC, but check logins against the real one.
    Node,
}

const TOKEN: SoapLoginForm = SoapLoginForm { token: Some(TokenClock::Camera), answers_challenge: false };
const CHALLENGE: SoapLoginForm = SoapLoginForm { token: None, answers_challenge: true };

/// The outcome of sending the login in one form.
struct SoapAttempt {
    reply: SoapReply,
    form: SoapLoginForm,
    /// Set if the login was refused.
    hold: Option<LoginHold>,
}

impl SoapClient {
    pub(crate) fn new(pull: &PullContext, source: &Url) -> Self {
        let account = LoginAccount::of(&pull.path, source, LoginUse::Control);
        Self { transport: SoapTransport::new(pull), login: login(source).zip(account), memory: Mutex::default() }
    }

    pub(crate) fn account(&self) -> Option<&LoginAccount> {
        self.login.as_ref().map(|(_, account)| account)
    }

    pub(crate) fn set_clock_offset(&self, offset: Option<i64>) {
        let mut memory = self.memory.lock();
        let step = memory.clock_offset.unwrap_or(0).abs_diff(offset.unwrap_or(0));
        memory.revision += u64::from(step >= CLOCK_TOLERANCE);
        memory.clock_offset = offset;
    }

    /// Changes whenever later requests get another login than earlier ones.
    pub(crate) fn revision(&self) -> u64 {
        self.memory.lock().revision
    }

    /// Whether the login goes only into an HTTP header, so that the clock does not matter.
    pub(crate) fn uses_challenge(&self) -> bool {
        self.memory.lock().accepted == Some(CHALLENGE)
    }

    /// Describes the clock and the login, for a bug report.
    pub(crate) fn facts(&self) -> [(&'static str, String); 2] {
        let memory = self.memory.lock();
        let clock = memory.clock_offset.map_or("unknown".into(), |micros| format!("off by {} s", micros / 1_000_000));
        let is_basic = memory.challenge.as_ref().is_some_and(HttpChallenge::is_basic);
        let login = match memory.accepted {
            None => "none has been accepted",
            Some(TOKEN) => "WS-Security token",
            Some(CHALLENGE) if is_basic => "HTTP Basic",
            Some(CHALLENGE) => "HTTP Digest",
            Some(form) if form.answers_challenge => "HTTP and WS-Security token",
            Some(_) => "WS-Security token, dated by this machine",
        };
        [("clock", clock), ("login", login.into())]
    }

    /// Sends a request with the login in its present form.
    pub(crate) async fn send(&self, call: SoapCall<'_>) -> Result<XmlElement, OnvifError> {
        let SoapAttempt { reply, hold, .. } = self.attempt(call, false).await?;
        hold.map_or_else(|| reply.into_result(), |hold| Err(hold.into()))
    }

    /// Like [`Self::send`], but tries other forms. If the budget ends that early, the next call continues with them.
    pub(crate) async fn log_in(&self, call: SoapCall<'_>, is_follow_up: bool) -> Result<XmlElement, OnvifError> {
        let mut tried = Vec::new();
        loop {
            let SoapAttempt { reply, form, hold } = self.attempt(call, is_follow_up || !tried.is_empty()).await?;
            let Some(hold) = hold else { return reply.into_result() };
            let is_repeated = tried.contains(&form);
            tried.push(form);
            let mut memory = self.memory.lock();
            let next = memory.alternatives(form, &reply).into_iter().find(|next| !tried.contains(next));
            if next.is_none() || is_repeated {
                memory.next = memory.accepted;
                return Err(hold.into());
            }
            memory.next = next;
        }
    }

    async fn attempt(&self, call: SoapCall<'_>, is_follow_up: bool) -> Result<SoapAttempt, OnvifError> {
        let post = |credentials| self.transport.post(call, credentials, None);
        let Some((login, account)) = &self.login else {
            let reply = post(SoapCredentials::default()).await?;
            if reply.wants_login() {
                let reason = "the camera needs a login: add a user and a password to the URL".into();
                return Err(LoginHold { reason, wait: Duration::ZERO }.into());
            }
            return Ok(SoapAttempt { reply, form: TOKEN, hold: None });
        };
        let _permit = account.permit(is_follow_up).await?;
        // After a refusal, no login is spent on a guess or on an old nonce. A request without one gets the challenge.
        let may_guess = account.is_clean();
        let mut form = self.memory.lock().next.unwrap_or(if may_guess { TOKEN } else { CHALLENGE });
        if !may_guess {
            self.memory.lock().challenge = None;
        }
        let first = self.credentials(login, form, call.url);
        let mut logins = usize::from(first.is_some());
        let mut reply = post(first.unwrap_or_default()).await?;
        let is_challenged = reply.challenge.is_some();
        if reply.wants_login() && (logins == 0 || is_challenged && may_guess) {
            if form.answers_challenge != is_challenged {
                form = if is_challenged { CHALLENGE } else { TOKEN };
            }
            self.memory.lock().challenge = reply.challenge.take();
            reply = post(self.credentials(login, form, call.url).unwrap_or_default()).await?;
            logins += 1;
        }

        let mut memory = self.memory.lock();
        let mut hold = None;
        if reply.wants_login() {
            for number in 0..logins {
                hold = Some(account.refused(memory.explain(&reply), is_follow_up || number > 0));
            }
        } else {
            memory.next = Some(form);
            // Cameras answer some requests whatever the password, but not the one for their profiles.
            if reply.content.as_ref().is_ok_and(|content| is_follow_up || !media::read_profiles(content).is_empty()) {
                memory.revision += u64::from(memory.accepted != Some(form));
                memory.accepted = Some(form);
                account.accepted();
            }
        }
        Ok(SoapAttempt { reply, form, hold })
    }

    /// Returns `None` if the form needs a challenge, and there is none yet.
    fn credentials<'a>(
        &self,
        login: &'a (String, String),
        form: SoapLoginForm,
        url: &Url,
    ) -> Option<SoapCredentials<'a>> {
        let mut memory = self.memory.lock();
        let mut authorization = None;
        if form.answers_challenge {
            authorization = http::answer(memory.challenge.as_mut()?, &Method::POST, url, login);
        }
        let token = form.token.map(|clock| {
            let offset = if clock == TokenClock::Camera { memory.clock_offset.unwrap_or(0) } else { 0 };
            let created = WallClock::from_unix_micros(self.transport.clock.wall().unix_micros() + offset);
            UsernameToken { user: &login.0, password: &login.1, nonce: Uuid::new_v4().into_bytes(), created }
        });
        Some(SoapCredentials { token, authorization })
    }
}

impl SoapLoginMemory {
    /// The forms that may work after a refusal, most likely first.
    fn alternatives(&self, refused: SoapLoginForm, reply: &SoapReply) -> Vec<SoapLoginForm> {
        if reply.fault().is_some_and(SoapFault::is_locked) {
            return Vec::new();
        }
        if reply.challenge.is_some() {
            return vec![CHALLENGE];
        }
        let clocks = [TokenClock::Camera].into_iter().chain(self.clock_error().map(|_| TokenClock::Node));
        clocks.map(|clock| SoapLoginForm { token: Some(clock), ..refused }).collect()
    }

    fn clock_error(&self) -> Option<Duration> {
        let micros = self.clock_offset?.unsigned_abs();
        (micros > CLOCK_TOLERANCE).then(|| Duration::from_micros(micros))
    }

    fn explain(&self, reply: &SoapReply) -> String {
        match reply.fault() {
            Some(fault) if fault.is_locked() => format!("the camera has locked this node out: {}", fault.reason),
            Some(fault) if fault.is_clock() => {
                let amount = self.clock_error().map(|error| format!(" by {}", length(error))).unwrap_or_default();
                format!(
                    "the camera refuses the time of the login, so its clock is wrong{amount}: set its date, time and time zone"
                )
            }
            _ if self.clock_offset.is_none() && reply.challenge.is_none() => {
                "the camera refuses the login and does not tell its time: check the user, the password and its clock"
                    .into()
            }
            _ => "wrong user or password: many cameras have separate users for ONVIF".into(),
        }
    }
}
