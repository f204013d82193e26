//! Files: permissions, identity, durability, standard locations.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::windows::fs::OpenOptionsExt as _;
use std::os::windows::io::AsRawHandle as _;
use std::path::{Path, PathBuf};

use weft_cluster::sys::acl::{self, check};
pub use weft_cluster::sys::{replace_file, sync_file, sync_folder};
use windows_sys::Win32::Foundation::ERROR_SHARING_VIOLATION;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, FILE_STANDARD_INFO, FileStandardInfo,
    GetFileInformationByHandle, GetFileInformationByHandleEx,
};

use crate::sys::ReadAccess;
use crate::sys::service::ServiceLayout;

/// Whether file names follow the rules of Windows; see [`file_names`](crate::sys::file_names).
pub(crate) const HAS_WINDOWS_NAMES: bool = true;

/// Options to write a file with the permissions of its folder. The data folder is private.
pub fn private_file() -> OpenOptions {
    let mut options = weft_cluster::sys::private_file_options();
    options.write(true);
    options
}

/// Options to write a file. Its folder's permissions decide who may read it.
pub fn file_for(_: ReadAccess) -> OpenOptions {
    private_file()
}

/// Creates a folder and its parents, which inherit their permissions.
pub fn create_folders(folder: &Path, _: ReadAccess) -> io::Result<()> {
    std::fs::create_dir_all(folder)
}

/// Removes a folder if it is empty, and not a link.
pub fn remove_empty_folder(folder: &Path) -> io::Result<()> {
    // Windows would remove a link, a junction or a mount point, whatever lies behind it.
    if folder.is_symlink() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    std::fs::remove_dir(folder)
}

/// Whether `path` still names this open file.
pub fn is_named(file: &File, path: &Path) -> bool {
    let identity =
        |file: &File| information(file).map(|it| (it.dwVolumeSerialNumber, it.nFileIndexHigh, it.nFileIndexLow));
    open_for_attributes(path).is_ok_and(|named| identity(&named) == identity(file))
}

/// Identifies the file system that holds a file or folder.
pub fn device(path: &Path) -> Option<u64> {
    Some(information(&open_for_attributes(path).ok()?)?.dwVolumeSerialNumber.into())
}

/// Whether an open file has been deleted, or will be when it is closed.
pub fn is_deleted(file: &File) -> bool {
    let (mut info, size) = (FILE_STANDARD_INFO::default(), size_of::<FILE_STANDARD_INFO>() as u32);
    // SAFETY: the handle is open, and the buffer has the type and size that this class of information needs.
    let read =
        unsafe { GetFileInformationByHandleEx(file.as_raw_handle(), FileStandardInfo, (&raw mut info).cast(), size) };
    read != 0 && (info.DeletePending != 0 || info.NumberOfLinks == 0)
}

/// Whether a file that was found by its name has been deleted. Windows has no bind mounts.
pub const fn is_stale_mount(_: &Metadata) -> bool {
    false
}

/// Whether an operation failed because another program has the file open.
pub fn is_in_use(error: &io::Error) -> bool {
    error.raw_os_error() == Some(ERROR_SHARING_VIOLATION.cast_signed())
}

/// The locations that are searched for a configuration file, in order: the working directory, the executable's folder
/// and the service's.
pub fn config_search() -> Vec<PathBuf> {
    let own = std::env::current_exe().ok().and_then(|program| Some(program.parent()?.to_owned()));
    let folders = [Some(PathBuf::new()), own, service_home()].into_iter().flatten();
    folders.flat_map(|folder| ["weft.yml", "mediamtx.yml"].map(|name| folder.join(name))).collect()
}

/// The service's data folder.
pub fn data_search() -> Vec<PathBuf> {
    service_home().map(|home| home.join("data")).into_iter().collect()
}

/// Any user can create the service's folder before it is installed, and a configuration can run commands.
fn service_home() -> Option<PathBuf> {
    ServiceLayout::standard().ok().map(|layout| layout.home).filter(|home| acl::has_trusted_owner(home))
}

/// Works for folders too, and for files that other programs have locked.
fn open_for_attributes(path: &Path) -> io::Result<File> {
    File::options().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

fn information(file: &File) -> Option<BY_HANDLE_FILE_INFORMATION> {
    let mut info = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the pointer is valid for the call.
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut info) }).ok().map(|()| info)
}
