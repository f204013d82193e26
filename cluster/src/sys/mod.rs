//! This crate's OS-specific code: file permissions, durability and socket options. `unix` and `windows` have the same
//! items, and so have `linux` and `fallback`.
//!
//! `cpu_time.rs` in this directory is not part of the library; the `claims` benchmark includes it.

#[cfg(windows)]
#[allow(unsafe_code, reason = "the standard library has no access control lists")]
pub mod acl;
#[cfg(not(target_os = "linux"))]
mod fallback;
#[cfg(target_os = "linux")]
mod linux;
mod replace;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
#[allow(unsafe_code, reason = "the standard library cannot report free space, or control sockets")]
mod windows;

use std::io;
use std::sync::LazyLock;

use socket2::Socket;

#[cfg(not(target_os = "linux"))]
pub use self::fallback::*;
#[cfg(target_os = "linux")]
pub use self::linux::*;
pub use self::replace::*;
#[cfg(unix)]
pub use self::unix::*;
#[cfg(windows)]
pub use self::windows::*;

/// The size of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The bytes that an unprivileged user may still write.
    pub free_bytes: u64,
    /// The capacity.
    pub total_bytes: u64,
}

/// Every system grants a socket buffer of this size.
const BUFFER_BYTES_MIN: usize = 64 << 10;

/// Whether `TEST_WEFT_PORTABLE=1` turns off the features that only Linux has, so that tests reach their fallbacks.
pub fn forces_fallbacks() -> bool {
    static IS_ON: LazyLock<bool> = LazyLock::new(|| std::env::var_os("TEST_WEFT_PORTABLE").is_some_and(|it| it == "1"));
    *IS_ON
}

/// Whether each thread should bind its own socket to a port, because the kernel spreads the peers over them.
pub fn spreads_peers() -> bool {
    SPREADS_PEERS && !forces_fallbacks()
}

/// Whether the standard library's `sync_all` works on every file system. Where it may not, other libraries must leave
/// syncing to [`sync_file`].
pub fn can_always_sync_all() -> bool {
    !cfg!(target_os = "macos") && !forces_fallbacks()
}

/// Asks for a receive buffer of this size. The system may grant less.
pub fn request_receive_buffer(socket: &Socket, bytes: usize) -> io::Result<()> {
    shrink_until_granted(bytes, |bytes| socket.set_recv_buffer_size(bytes))
}

/// Asks for a send buffer of this size. The system may grant less.
pub fn request_send_buffer(socket: &Socket, bytes: usize) -> io::Result<()> {
    shrink_until_granted(bytes, |bytes| socket.set_send_buffer_size(bytes))
}

/// Linux caps a size that is too large, but macOS may refuse it.
fn shrink_until_granted(mut bytes: usize, mut set: impl FnMut(usize) -> io::Result<()>) -> io::Result<()> {
    loop {
        match set(bytes) {
            Err(_) if bytes > BUFFER_BYTES_MIN => bytes /= 2,
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_buffer_size_is_halved() {
        let granted = |limit| {
            let mut last = 0;
            let result = shrink_until_granted(4 << 20, |bytes| {
                last = bytes;
                if bytes <= limit { Ok(()) } else { Err(io::ErrorKind::OutOfMemory.into()) }
            });
            result.ok().map(|()| last)
        };
        assert_eq!([8 << 20, 3 << 20, 0].map(granted), [Some(4 << 20), Some(2 << 20), None]);
    }
}
