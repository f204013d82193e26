//! Credentials and trusted certificates, from flags, variables and files.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::probe::protocol::Url;
use crate::probe::trust::Trust;

/// Credential and trust flags. Their environment variables are read here and not by clap, which would report a
/// conflict between a variable and another flag instead of letting the flag win.
#[derive(Clone, Debug, Default, Args, serde::Deserialize, serde::Serialize)]
#[command(about = None, long_about = None)]
pub struct AccessArgs {
    /// Credentials for URLs that do not include their own [env: WEFT_CHAOS_USER]
    #[arg(long, value_name = "NAME:PASSWORD", group = "login")]
    user: Option<String>,
    /// Read NAME:PASSWORD from a file [env: WEFT_CHAOS_USER_FILE]
    #[arg(long, value_name = "FILE", group = "login")]
    user_file: Option<PathBuf>,
    /// A token: sent as Bearer over HTTP, as ?jwt= over RTSP, RTMP and MoQ, and as the password over SRT [env: WEFT_CHAOS_TOKEN]
    #[arg(long, group = "login", allow_hyphen_values = true)]
    token: Option<String>,
    /// Read the token from a file [env: WEFT_CHAOS_TOKEN_FILE]
    #[arg(long, value_name = "FILE", group = "login")]
    token_file: Option<PathBuf>,
    /// For rtsps, rtmps, https, whips, wheps and moqt: trust this CA or self-signed certificate [env: WEFT_CHAOS_CA]
    #[arg(long, value_name = "FILE", group = "trust")]
    ca: Option<PathBuf>,
    /// Trust the certificate with this fingerprint [env: WEFT_CHAOS_FINGERPRINT]
    #[arg(long, value_name = "SHA256", group = "trust")]
    fingerprint: Option<String>,
}

impl AccessArgs {
    /// Applies the credentials and trust settings to `urls`.
    pub fn apply<'a>(&self, urls: impl Iterator<Item = &'a mut Url>) -> Result<(), String> {
        let (mut user, mut token) =
            (secret(self.user.clone(), self.user_file.clone())?, secret(self.token.clone(), self.token_file.clone())?);
        if user.is_none() && token.is_none() {
            user = secret(variable("USER"), variable("USER_FILE"))?;
            token = secret(variable("TOKEN"), variable("TOKEN_FILE"))?;
        }
        if user.as_ref().is_some_and(|login| !login.contains(':')) {
            return Err("write the user as NAME:PASSWORD".into());
        }
        let trust = self.trust()?;
        for url in urls {
            url.tls = url.tls.take().map(|_| trust.clone());
            if url.user.is_none() {
                (url.user, url.token) = (user.clone(), token.as_ref().map(|token| token.trim().to_owned()));
            }
        }
        Ok(())
    }

    /// Returns the scheme for a discovered API address: `https` if a CA or fingerprint was given.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.trust().is_ok_and(|trust| trust == Trust::default()) { "http" } else { "https" }
    }

    fn trust(&self) -> Result<Trust, String> {
        let flags = (self.fingerprint.clone(), self.ca.clone());
        match if flags == (None, None) { (variable("FINGERPRINT"), variable("CA")) } else { flags } {
            (Some(text), _) => {
                Trust::of_fingerprint(&text).ok_or("a fingerprint is the 64 hexadecimal digits of a SHA-256".into())
            }
            (_, Some(file)) => {
                Trust::of_pem(&read(&file)?).ok_or(format!("{}: no PEM certificate found", file.display()))
            }
            (None, None) => Ok(Trust::default()),
        }
    }
}

fn variable<T: From<String>>(name: &str) -> Option<T> {
    std::env::var(format!("WEFT_CHAOS_{name}")).ok().filter(|value| !value.is_empty()).map(T::from)
}

fn secret(text: Option<String>, file: Option<PathBuf>) -> Result<Option<String>, String> {
    let Some(text) = text.map(Ok).or_else(|| file.map(|file| read(&file))).transpose()? else { return Ok(None) };
    let line = text.trim_matches(['\r', '\n']);
    if line.is_empty() || line.contains(char::is_control) {
        return Err("a user or token must be one line of UTF-8 text".into());
    }
    Ok(Some(line.to_owned()))
}

/// Reads a text file as UTF-8, unless a byte order mark selects another encoding.
fn read(file: &Path) -> Result<String, String> {
    let bytes = std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}
