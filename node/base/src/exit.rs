//! Process exit codes, for scripts and service managers.

/// Exit codes of the `weft` binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// Success, or a requested shutdown.
    Ok = 0,
    /// A runtime failure; the log has the cause. A restart may help.
    Failure = 1,
    /// Invalid usage or configuration. A restart will not help until it is fixed.
    Configuration = 2,
    /// A port is taken by another process.
    PortTaken = 3,
    /// The data folder cannot be used: no permission, no space, or another node uses it.
    DataFolder = 4,
    /// A comparison or dry run found differences.
    Differs = 5,
    /// The list of problems has a warning, but no error.
    Warnings = 6,
    /// The list of problems has an error.
    Errors = 7,
}

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}
