//! A node's identity files: its key and certificate, whom it trusts, and, where it votes, the authority's key.

use std::cell::RefCell;
use std::fs;
use std::io;
use std::path::Path;
use std::rc::Rc;

use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;

use super::BootstrapError;
use crate::identity::{Authority, AuthoritySeed, CaCertificate, Leaf, LeafKey, TlsIdentity};
use crate::storage::Storage;

const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca.key";
/// Authorities that are trusted beside it, while the cluster changes its keys.
const ALSO: &str = "ca.also.pem";
const CERTIFICATE: &str = "node.pem";
const KEY: &str = "node.key";
/// The newest certificate with its key. They are two files, which cannot be replaced in one step: this one is written first.
const PAIR: &str = "node.pair";
const MEMBERS: &str = "members";
/// Of a node that waits to be let in.
const WAITING_KEY: &str = "join.key";

/// What proves who a node is.
pub(in crate::membership) struct IdentityFiles {
    pub(in crate::membership) current: TlsIdentity,
    pub(in crate::membership) leaf: Leaf,
    pub(in crate::membership) authority: SharedAuthority,
    storage: Storage,
}

/// The authority's key, where the node has it. Clones are the same.
#[derive(Clone, Default)]
pub(in crate::membership) struct SharedAuthority(Rc<RefCell<Option<Rc<Authority>>>>);

impl SharedAuthority {
    pub(in crate::membership) fn get(&self) -> Option<Rc<Authority>> {
        self.0.borrow().clone()
    }

    fn clear(&self) {
        *self.0.borrow_mut() = None;
    }

    fn set(&self, authority: Authority) {
        *self.0.borrow_mut() = Some(Rc::new(authority));
    }
}

/// What an earlier start has left of a node's identity files.
pub(super) enum StoredIdentity {
    /// All that is needed.
    Good(IdentityFiles),
    /// The node is a member, and nobody takes its certificate any more, or it is damaged.
    Stale {
        /// Whom it trusts.
        trusted: CaCertificate,
        /// The certificate, if only its time is over.
        expired: Option<Leaf>,
    },
}

impl IdentityFiles {
    /// New ones of a new authority.
    pub(super) async fn draw(node: NodeId, storage: Storage, now: WallClock) -> Result<Self, BootstrapError> {
        Self::under(Authority::from_seed(&AuthoritySeed::draw())?, node, storage, now).await
    }

    /// New ones of this authority.
    pub(super) async fn under(
        authority: Authority,
        node: NodeId,
        storage: Storage,
        now: WallClock,
    ) -> Result<Self, BootstrapError> {
        let leaf = authority.issue(node, now)?;
        let mut identity_files = Self::of(leaf, authority.certificate().clone(), storage).await?;
        identity_files.take_authority(authority).await?;
        Ok(identity_files)
    }

    /// Those that a node was given.
    pub(super) async fn of(leaf: Leaf, trusted: CaCertificate, storage: Storage) -> Result<Self, BootstrapError> {
        let current = TlsIdentity::new(&leaf, trusted.clone())?;
        write(&storage, AUTHORITY, trusted.pem()).await?;
        keep(&storage, &leaf).await?;
        Ok(Self { current, leaf, authority: SharedAuthority::default(), storage })
    }

    /// Those of an earlier start. With the authority's key a certificate that has run out, or is damaged, is issued anew.
    pub(super) async fn read(
        (folder, storage): (&Path, Storage),
        node: NodeId,
        now: WallClock,
    ) -> Result<StoredIdentity, BootstrapError> {
        let trusted = CaCertificate::from_pem(&fs::read(folder.join(AUTHORITY))?)?;
        let authority = match fs::read(folder.join(AUTHORITY_KEY)) {
            // Another one's is left where the node ended while it got other keys: it asks for the right one.
            Ok(pem) => Some(Authority::from_key_pem(&pem)?).filter(|authority| *authority.certificate() == trusted),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error.into()),
        };
        let leaf = match (leaf(folder), &authority) {
            (Ok(leaf), _) if !leaf.is_due(now) => leaf,
            (_, Some(authority)) => {
                let leaf = authority.issue(node, now)?;
                keep(&storage, &leaf).await?;
                leaf
            }
            // It is renewed while it still counts.
            (Ok(leaf), None) if !leaf.is_over(now) => leaf,
            (expired, None) => return Ok(StoredIdentity::Stale { trusted, expired: expired.ok() }),
        };
        let current = TlsIdentity::new(&leaf, trusted.clone())?;
        current.trust(trusted, &also(folder)?)?;
        let identity_files = Self { current, leaf, authority: SharedAuthority::default(), storage };
        if let Some(authority) = authority {
            identity_files.authority.set(authority);
        }
        Ok(StoredIdentity::Good(identity_files))
    }

    /// Shows another certificate from now on.
    pub(in crate::membership) async fn renew(&mut self, leaf: Leaf) -> Result<(), BootstrapError> {
        keep(&self.storage, &leaf).await?;
        self.current.replace(&leaf)?;
        self.leaf = leaf;
        Ok(())
    }

    /// Takes nodes of this authority as well.
    pub(super) async fn trust_also(&self, authority: CaCertificate) -> Result<(), BootstrapError> {
        let mut others = also(self.storage.folder())?;
        others.push(authority);
        write(&self.storage, ALSO, others.iter().map(CaCertificate::pem).collect()).await?;
        Ok(self.current.trust(self.current.authority(), &others)?)
    }

    /// Changes to another authority, which is trusted already; the one before is, too, from now on.
    pub(super) async fn adopt(
        &mut self,
        leaf: Leaf,
        authority: CaCertificate,
        key: Option<Authority>,
    ) -> Result<(), BootstrapError> {
        self.trust_also(self.current.authority()).await?;
        keep(&self.storage, &leaf).await?;
        write(&self.storage, AUTHORITY, authority.pem()).await?;
        self.current.trust(authority, &also(self.storage.folder())?)?;
        self.current.replace(&leaf)?;
        self.leaf = leaf;
        self.authority.clear();
        match key {
            Some(key) => self.take_authority(key).await,
            None => Ok(()),
        }
    }

    /// Takes only nodes of its own authority.
    pub(super) async fn trust_nobody_else(&self) -> Result<(), BootstrapError> {
        write(&self.storage, ALSO, String::new()).await?;
        Ok(self.current.trust(self.current.authority(), &[])?)
    }

    /// Keeps the authority's key: the node votes now.
    pub(in crate::membership) async fn take_authority(&mut self, authority: Authority) -> Result<(), BootstrapError> {
        write(&self.storage, AUTHORITY_KEY, authority.key_pem()).await?;
        self.authority.set(authority);
        Ok(())
    }
}

/// Whom a node trusts beside its authority.
fn also(folder: &Path) -> Result<Vec<CaCertificate>, BootstrapError> {
    match fs::read(folder.join(ALSO)) {
        Ok(pem) => Ok(CaCertificate::all_from_pem(&pem)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

/// Whether a node has the authority's key.
pub(super) fn has_authority(folder: &Path) -> bool {
    folder.join(AUTHORITY_KEY).exists()
}

/// Puts a certificate and its key on the disk so that a death in between harms nothing.
async fn keep(storage: &Storage, leaf: &Leaf) -> io::Result<()> {
    write(storage, PAIR, leaf.certificate_pem() + &leaf.key_pem()).await?;
    write(storage, KEY, leaf.key_pem()).await?;
    write(storage, CERTIFICATE, leaf.certificate_pem()).await
}

/// The certificate that the node has: of two files that belong together, or of the one that was written before them.
fn leaf(folder: &Path) -> Result<Leaf, BootstrapError> {
    let of_two =
        || Ok::<_, BootstrapError>(Leaf::from_pem(&fs::read(folder.join(CERTIFICATE))?, &fs::read(folder.join(KEY))?)?);
    let of_one = || {
        let pair = fs::read(folder.join(PAIR))?;
        Ok::<_, BootstrapError>(Leaf::from_pem(&pair, &pair)?)
    };
    of_two().or_else(|error| of_one().map_err(|_| error))
}

/// The key with which the node asks to be let in. It is on the disk before anybody is asked: a token lets in one key, and a
/// node that ends before it has read the answer asks again.
pub(super) async fn waiting_key(folder: &Path, storage: &Storage) -> Result<LeafKey, BootstrapError> {
    match fs::read(folder.join(WAITING_KEY)) {
        Ok(pem) => Ok(LeafKey::from_pem(&pem)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let key = LeafKey::draw()?;
            write(storage, WAITING_KEY, key.pem()).await?;
            Ok(key)
        }
        Err(error) => Err(error.into()),
    }
}

/// The node has been let in, and the key stands beside its certificate.
pub(super) fn forget_waiting_key(folder: &Path) {
    // A file that stays is in nobody's way.
    let _ = fs::remove_file(folder.join(WAITING_KEY));
}

/// Where the members were when the node joined: until it has read the log, it knows nobody else.
pub(super) async fn keep_members(storage: &Storage, members: &[(NodeId, String)]) -> io::Result<()> {
    let lines: String = members.iter().map(|(node, address)| format!("{node} {address}\n")).collect();
    write(storage, MEMBERS, lines).await
}

/// What [`keep_members`] kept.
pub(super) fn members(folder: &Path) -> Vec<(NodeId, String)> {
    let text = fs::read_to_string(folder.join(MEMBERS)).unwrap_or_default();
    let member = |line: &str| {
        let (node, address) = line.split_once(' ')?;
        Some((NodeId(u64::from_str_radix(node, 16).ok()?), address.to_owned()))
    };
    text.lines().filter_map(member).collect()
}

async fn write(storage: &Storage, file: &str, text: String) -> io::Result<()> {
    storage.replace(file, text.into_bytes()).await.map_err(io::Error::other)?
}
