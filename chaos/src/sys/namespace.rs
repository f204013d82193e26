//! Network namespaces and TUN devices.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::{io, thread};

/// A network namespace without a name. The kernel removes it, with its devices and firewall, once this handle is closed
/// and nothing runs inside any more.
pub(crate) struct Namespace(File);

impl Namespace {
    pub(crate) fn create() -> io::Result<Self> {
        on_own_thread(|| {
            // SAFETY: takes no pointers, and changes only this thread.
            succeeded(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
            File::open("/proc/thread-self/ns/net").map(Self)
        })
    }

    /// Runs `work` in the namespace. The sockets, threads and processes that it creates stay there.
    pub(crate) fn inside<R: Send>(&self, work: impl FnOnce() -> R + Send) -> io::Result<R> {
        on_own_thread(|| {
            // SAFETY: the descriptor is open, and the call changes only this thread.
            succeeded(unsafe { libc::setns(self.0.as_raw_fd(), libc::CLONE_NEWNET) })?;
            Ok(work())
        })
    }

    /// Returns a path that `ip` accepts in place of a namespace's name.
    pub(crate) fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    /// Makes the namespace an IPv4 router.
    pub(crate) fn enable_forwarding(&self) -> io::Result<()> {
        self.inside(|| std::fs::write("/proc/sys/net/ipv4/ip_forward", "1"))?
    }

    /// Creates a TUN device. Each read or write of the file is one IP packet. Reads fail once the device is deleted.
    pub(crate) fn create_tun(&self, name: &str) -> io::Result<File> {
        let file = self.inside(|| File::options().read(true).write(true).open("/dev/net/tun"))??;
        // SAFETY: `ifreq` is plain data, for which all zeros are valid.
        let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
        for (slot, byte) in request.ifr_name.iter_mut().zip(name.bytes().take(libc::IFNAMSIZ - 1)) {
            *slot = byte as libc::c_char;
        }
        request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
        // SAFETY: the descriptor is open and `request` outlives the call.
        succeeded(unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, &raw mut request) })?;
        Ok(file)
    }
}

/// A namespace is a property of a thread, so a new thread leaves the caller's unchanged.
fn on_own_thread<R: Send>(work: impl FnOnce() -> R + Send) -> R {
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn succeeded(code: libc::c_int) -> io::Result<()> {
    if code < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
