//! Hands a new service the data folder and the footage of a node that has run in the working directory.
//!
//! Both are copied, so a failure loses nothing. The data folder is put in place last: until then the service has no
//! state, and the next `service install` continues.

use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};

use weft_base::state::DataFolder;
use weft_base::state::files::RESERVE;
use weft_base::sys::fs::{create_folders, private_file, sync_file, sync_folder};
use weft_base::sys::service::{self, ServiceLayout};
use weft_base::sys::{ReadAccess, resources};
use weft_base::text::size;
use weft_cluster::ReadOnlyDisk;
use weft_cluster::ownership::NodeId;
use weft_config::Config;
use weft_recording::footage_folders;

use crate::app::FREE_BYTES_MIN;
use crate::cli::say;

/// The data and footage that a node has left in the working directory.
pub(super) struct Adoption {
    /// The data folder, if it has state.
    data: Option<Tree>,
    /// Whether that folder belongs to a member of a cluster.
    is_member: bool,
    /// The folders of footage that the service will look for in its own working directory.
    footage: Vec<Tree>,
    /// The folders of footage that the configuration names by an absolute path.
    footage_in_place: Vec<PathBuf>,
}

/// A folder and the files that are copied from it.
struct Tree {
    root: PathBuf,
    /// Relative to the root.
    files: Vec<PathBuf>,
    bytes: u64,
}

impl Adoption {
    /// Looks for what a node with this configuration has left. An error says why the service cannot take that over, and
    /// what to do. Changes nothing.
    pub(super) fn find(config: &Config, layout: &ServiceLayout) -> io::Result<Option<Self>> {
        let folder = DataFolder::at(&config.data_dir);
        folder.check()?;
        let (footage_in_place, relative): (Vec<_>, Vec<_>) =
            footage_folders(config).into_iter().partition(|root| root.is_absolute());
        let footage = relative.iter().map(|root| footage_tree(root, &layout.home)).collect::<io::Result<_>>()?;
        let mut adoption = Self { data: None, is_member: false, footage, footage_in_place };
        if folder.has_state() {
            adoption.is_member = is_stopped_member(&config.data_dir)?;
            adoption.data = Some(Tree::list(&config.data_dir, |file| file != RESERVE.as_ref())?);
        } else if adoption.footage.is_empty() {
            return Ok(None);
        }
        adoption.check_space(&layout.home)?;
        Ok(Some(adoption))
    }

    /// Copies everything to the service's folder.
    pub(super) fn carry_out(&self, layout: &ServiceLayout) -> io::Result<()> {
        create_folders(&layout.home, ReadAccess::Group)?;
        for tree in &self.footage {
            let target = layout.home.join(&tree.root);
            say(&format!(
                "Copying {} of footage from {} to {}.",
                size(tree.bytes),
                tree.root.display(),
                target.display()
            ));
            tree.copy_to(&target)?;
        }
        for root in &self.footage_in_place {
            say(&format!("The footage in {} stays there: let the service write to that folder.", root.display()));
        }
        let Some(data) = &self.data else { return service::give_to_service(&layout.home) };

        let target = layout.data_folder();
        let draft = target.with_extension("new");
        if draft.exists() {
            fs::remove_dir_all(&draft)?;
        }
        data.copy_to(&draft)?;
        service::give_to_service(&layout.home)?;
        // The rename fails unless an existing folder is empty, and on Windows even then.
        let _ = fs::remove_dir(&target);
        fs::rename(&draft, &target).map_err(|error| in_context(&target, &error))?;
        sync_folder(&layout.home)?;
        say(&format!("Copied the users, cameras and keys from {} to {}.", data.root.display(), target.display()));

        // Two processes with one identity could vote twice. A standalone node keeps its folder, and with that its users.
        if self.is_member {
            let retired = data.root.with_added_extension("adopted");
            fs::rename(&data.root, &retired).map_err(|error| in_context(&data.root, &error))?;
            say(&format!("The service is this cluster member now. Never start a node on {}.", retired.display()));
        }
        Ok(())
    }

    fn check_space(&self, home: &Path) -> io::Result<()> {
        let needed: u64 = self.footage.iter().chain(&self.data).map(|tree| tree.bytes).sum();
        let existing = home.ancestors().find(|folder| folder.exists()).unwrap_or(home);
        let free = resources::volume(existing)?.free_bytes;
        if needed.saturating_add(FREE_BYTES_MIN) <= free {
            return Ok(());
        }
        let advice = match self.footage.first() {
            Some(tree) => format!("move {} to {} yourself", tree.root.display(), home.join(&tree.root).display()),
            None => "free some space".to_owned(),
        };
        Err(io::Error::other(format!(
            "a copy of this folder's data and footage takes {}, and the disk of {} has {} free: {advice}, and run this again",
            size(needed),
            home.display(),
            size(free)
        )))
    }
}

/// Fails if a node is running on the folder.
fn is_stopped_member(folder: &Path) -> io::Result<bool> {
    match ReadOnlyDisk::open(folder, String::new(), NodeId(0), 0) {
        Ok((_, state)) => Ok(state.cluster.is_some()),
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Err(io::Error::other(format!(
            "a node is running on {}: stop it and run this again, so that the service gets its users, cameras and footage",
            folder.display()
        ))),
        Err(error) => Err(in_context(folder, &error)),
    }
}

/// Lists the footage below a relative folder that the service's `home` does not have yet.
fn footage_tree(root: &Path, home: &Path) -> io::Result<Tree> {
    let is_subfolder = root.file_name().is_some() && root.components().all(|part| matches!(part, Component::Normal(_)));
    if !is_subfolder || root.ancestors().any(Path::is_symlink) {
        let real = Path::new(".").join(root).canonicalize()?;
        return Err(io::Error::other(format!(
            "the service would not find the footage in {}: begin `recordPath` with that absolute name, let the service \
             write to it, and run this again",
            real.display()
        )));
    }
    let length = |file: PathBuf| file.metadata().ok().map(|metadata| metadata.len());
    Tree::list(root, |file| length(home.join(root).join(file)) != length(root.join(file)))
}

impl Tree {
    fn list(root: &Path, is_wanted: impl Fn(&Path) -> bool) -> io::Result<Self> {
        let mut tree = Self { root: root.to_owned(), files: Vec::new(), bytes: 0 };
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            let listed = root.join(&folder);
            for entry in fs::read_dir(&listed).map_err(|error| in_context(&listed, &error))? {
                let entry = entry?;
                let name = folder.join(entry.file_name());
                let metadata = entry.metadata()?;
                if metadata.is_dir() {
                    folders.push(name);
                } else if !metadata.is_file() {
                    // This runs as root, and a link could lead anywhere.
                    let path = entry.path();
                    let advice = "replace it with what it stands for, and run this again";
                    return Err(io::Error::other(format!("{} is a link or a device: {advice}", path.display())));
                } else if is_wanted(&name) {
                    tree.bytes += metadata.len();
                    tree.files.push(name);
                }
            }
        }
        Ok(tree)
    }

    fn copy_to(&self, target: &Path) -> io::Result<()> {
        for name in &self.files {
            let copy = target.join(name);
            copy_file(&self.root.join(name), &copy).map_err(|error| in_context(&copy, &error))?;
        }
        Ok(())
    }
}

/// Keeps the permissions and the date, by which footage may expire.
fn copy_file(original: &Path, copy: &Path) -> io::Result<()> {
    let folder = copy.parent().unwrap_or(copy);
    create_folders(folder, ReadAccess::Group)?;
    let mut from = File::open(original)?;
    let mut to = private_file().create(true).truncate(true).open(copy)?;
    io::copy(&mut from, &mut to)?;
    let metadata = from.metadata()?;
    to.set_modified(metadata.modified()?)?;
    to.set_permissions(metadata.permissions())?;
    sync_file(&to)?;
    sync_folder(folder)
}

fn in_context(path: &Path, error: &io::Error) -> io::Error {
    io::Error::other(format!("{}: {error}", path.display()))
}
