//! The user or token of an admin command, from a flag, a variable or a file.

use std::path::{Path, PathBuf};

use axum::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use weft_config::encoding;

// clap does not read the variables: it would let one of them conflict with another flag, which should win.
#[derive(Debug, Default, PartialEq, Args)]
#[group(multiple = false)]
pub(super) struct CredentialArgs {
    /// Log in as this user [env: WEFT_API_USER]
    #[arg(long, value_name = "NAME:PASSWORD")]
    user: Option<String>,
    /// Read NAME:PASSWORD from a file [env: WEFT_API_USER_FILE]
    #[arg(long, value_name = "FILE")]
    user_file: Option<PathBuf>,
    /// Send this Bearer token [env: WEFT_API_TOKEN]
    #[arg(long, allow_hyphen_values = true)]
    token: Option<String>,
    /// Read the token from a file [env: WEFT_API_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl CredentialArgs {
    /// Builds the `Authorization` header. Environment variables are used only if no flag is given.
    pub(super) fn authorization(
        &self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<HeaderValue>, String> {
        let variables = Self {
            user: variable("WEFT_API_USER"),
            user_file: variable("WEFT_API_USER_FILE").map(PathBuf::from),
            token: variable("WEFT_API_TOKEN"),
            token_file: variable("WEFT_API_TOKEN_FILE").map(PathBuf::from),
        };
        match if *self == Self::default() { &variables } else { self } {
            Self { user: Some(login), .. } => basic(login).map(Some),
            Self { user_file: Some(file), .. } => basic(&only_line(file)?).map(Some),
            Self { token: Some(token), .. } => bearer(token).map(Some),
            Self { token_file: Some(file), .. } => bearer(&only_line(file)?).map(Some),
            _ => Ok(None),
        }
    }
}

/// Reads a single-line file, without its line ending.
pub(super) fn only_line(file: &Path) -> Result<String, String> {
    let text = encoding::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?.text;
    match text.trim_matches(['\r', '\n']) {
        "" => Err(format!("{} is empty", file.display())),
        line if line.contains(char::is_control) => Err(format!("{} must hold one line of UTF-8 text", file.display())),
        line => Ok(line.to_owned()),
    }
}

pub(super) fn bearer(token: &str) -> Result<HeaderValue, String> {
    format!("Bearer {}", token.trim()).parse().map_err(|_| "the token contains a control character".to_owned())
}

fn basic(login: &str) -> Result<HeaderValue, String> {
    let header = format!("Basic {}", STANDARD.encode(login.trim_end_matches('\r'))).parse().ok();
    header.filter(|_| login.contains(':')).ok_or_else(|| "write the user as NAME:PASSWORD".to_owned())
}
