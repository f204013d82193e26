//! The errors of requests to a device. They can be cloned, because all of its paths get the result of one request.

use std::io;

use weft_serve::logins::LoginHold;
use weft_serve::pull::SourceEnd;

/// The reason that a request has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum OnvifError {
    #[error("cannot connect to {host}: {message}")]
    Connect { host: String, kind: io::ErrorKind, message: String },
    /// The camera has hung up, or has sent broken HTTP.
    #[error("connection failed: {0}")]
    Broken(String),
    #[error("timed out: {0}")]
    TimedOut(&'static str),
    /// The camera does not take the request in this form, or not from this user.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Login(#[from] LoginHold),
    /// The `source` asks for something that the camera does not have.
    #[error("{0}")]
    Misconfigured(String),
    #[error("{0}")]
    Other(String),
}

impl OnvifError {
    pub(crate) fn invalid_url(error: impl std::fmt::Display) -> Self {
        Self::Misconfigured(format!("invalid URL: {error}"))
    }

    /// Whether no response has come.
    pub(crate) const fn is_network(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Broken(_) | Self::TimedOut(_))
    }

    /// Whether the camera has rejected this request. Some hang up on what they lack.
    pub(crate) const fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Broken(_))
    }
}

impl From<SourceEnd> for OnvifError {
    fn from(end: SourceEnd) -> Self {
        match end {
            SourceEnd::Connect { host, error } => {
                Self::Connect { host, kind: error.kind(), message: error.to_string() }
            }
            SourceEnd::Broken(error) => Self::Broken(error.to_string()),
            SourceEnd::TimedOut(what) => Self::TimedOut(what),
            end => Self::Other(end.to_string()),
        }
    }
}

impl From<OnvifError> for SourceEnd {
    fn from(error: OnvifError) -> Self {
        match error {
            OnvifError::Connect { host, kind, message } => Self::Connect { host, error: io::Error::new(kind, message) },
            OnvifError::Broken(message) => Self::Broken(io::Error::other(message)),
            OnvifError::TimedOut(what) => Self::TimedOut(what),
            OnvifError::Login(hold) => Self::Login(hold),
            error => Self::Server(error.to_string()),
        }
    }
}
