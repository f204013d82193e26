//! Keeps the logins of one connection within the budget of their host.

use url::Url;
use weft_proto::rtsp::StatusCode;
use weft_serve::logins::{LoginAccount, LoginPermit, LoginSession, LoginUse};
use weft_serve::pull::{PullContext, SourceEnd, without_secrets};

/// The login of one connection. The default has no budget.
#[derive(Default)]
pub(super) struct ConnectionLogin {
    account: Option<LoginAccount>,
    url: String,
    progress: LoginProgress,
}

#[derive(Default)]
enum LoginProgress {
    #[default]
    NotSent,
    Sent {
        _permit: LoginPermit,
    },
    Accepted {
        _session: Option<LoginSession>,
    },
}

impl ConnectionLogin {
    /// Fails if the login is held, so that no connection is made for it.
    pub(super) fn new(pull: &PullContext, url: &Url, purpose: LoginUse) -> Result<Self, SourceEnd> {
        let account = LoginAccount::of(&pull.path, url, purpose);
        account.as_ref().map_or(Ok(()), LoginAccount::check)?;
        Ok(Self { account, url: url.to_string(), progress: LoginProgress::NotSent })
    }

    /// Waits until the password may be sent.
    pub(super) async fn before_sending(&mut self) -> Result<(), SourceEnd> {
        if let (Some(account), LoginProgress::NotSent) = (&self.account, &self.progress) {
            self.progress = LoginProgress::Sent { _permit: account.permit(false).await? };
        }
        Ok(())
    }

    /// Notes a successful response.
    pub(super) fn succeeded(&mut self) {
        if let (Some(account), LoginProgress::Sent { .. }) = (&self.account, &self.progress) {
            self.progress = LoginProgress::Accepted { _session: account.accepted() };
        }
    }

    /// The account, while the server takes this connection's login.
    pub(super) const fn accepted(&self) -> Option<&LoginAccount> {
        match self.progress {
            LoginProgress::Accepted { .. } => self.account.as_ref(),
            _ => None,
        }
    }

    /// Returns whether to stop sending the password, because the host has refused another stream's keep-alive.
    pub(super) fn withdraw_if_refused(&mut self) -> bool {
        let is_refused = self.accepted().is_some_and(LoginAccount::refuses_keep_alives);
        if is_refused {
            self.progress = LoginProgress::NotSent;
        }
        is_refused
    }

    /// Notes a refused keep-alive, for which the password was sent this often.
    pub(super) fn keep_alive_refused(&mut self, logins: u32) {
        if let Some(account) = self.accepted() {
            account.keep_alive_refused("the server refused a keep-alive: wrong user or password", logins);
        }
        self.progress = LoginProgress::NotSent;
    }

    /// Notes an error response. Returns `end`, as a refused login if it is one.
    pub(super) fn failed(&mut self, status: Option<StatusCode>, end: SourceEnd) -> SourceEnd {
        let Some(account) = &self.account else { return end };
        match (&self.progress, status) {
            // A 403 is about the stream. Counting it would hold up the streams that this user may read.
            (LoginProgress::Sent { .. }, Some(StatusCode::UNAUTHORIZED)) => {}
            // This connection no longer shows that the login works.
            (LoginProgress::Accepted { .. }, Some(StatusCode::UNAUTHORIZED)) => self.progress = LoginProgress::NotSent,
            _ => return end,
        }
        let hold = account.refused(without_secrets(&end.to_string(), &self.url), false);
        self.progress = LoginProgress::NotSent;
        hold.into()
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::id::PathName;

    use super::*;

    fn connection(account: &LoginAccount) -> ConnectionLogin {
        ConnectionLogin { account: Some(account.clone()), ..ConnectionLogin::default() }
    }

    #[actix::test]
    async fn keep_alive_without_password_is_not_counted() {
        let url = Url::parse("rtsp://admin:old@changed.invalid/1").unwrap();
        let account = LoginAccount::of(&PathName::new("cam").unwrap(), &url, LoginUse::Stream).unwrap();
        let mut logins = [(); 8].map(|()| connection(&account));
        for login in &mut logins {
            login.before_sending().await.unwrap();
            login.succeeded();
        }
        for (index, login) in logins.iter_mut().enumerate() {
            assert_eq!(login.withdraw_if_refused(), index > 0);
            login.keep_alive_refused(2);
        }
        assert!(account.check().unwrap_err().wait.as_secs() <= 10);
    }

    #[actix::test]
    async fn forbidden_stream_is_not_a_wrong_login() {
        let url = Url::parse("rtsp://guest:right@forbidding.invalid/1").unwrap();
        let account = LoginAccount::of(&PathName::new("cam").unwrap(), &url, LoginUse::Stream).unwrap();
        for (status, is_counted) in [(StatusCode::FORBIDDEN, false), (StatusCode::UNAUTHORIZED, true)] {
            let mut login = connection(&account);
            login.before_sending().await.unwrap();
            let end = login.failed(Some(status), SourceEnd::Closed);
            assert_eq!(matches!(end, SourceEnd::Login(_)), is_counted);
            assert_eq!(account.is_refused(), is_counted);
        }
    }
}
