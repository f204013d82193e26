//! A node's identity files: its key and certificate, the trusted CAs and, on voters, the CA key.

use std::cell::RefCell;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;

use super::error::BootstrapError;
use crate::identity::{Authority, AuthoritySeed, CaCertificate, Leaf, LeafKey, TlsIdentity};
use crate::mesh::JoinedCluster;
use crate::state_files::{
    AUTHORITY, AUTHORITY_KEY, CERTIFICATE, EDGE, EXTRA_AUTHORITIES, JOIN_KEY, KEY, MEMBERS, PAIR, StateEntry,
};
use crate::storage::{NodeState, Storage};

/// A node's credentials and their storage.
pub(crate) struct IdentityFiles {
    pub(crate) current: TlsIdentity,
    pub(crate) leaf: Leaf,
    pub(crate) authority: SharedAuthority,
    /// `None` on a pool node.
    storage: Option<Storage>,
    /// The additional CAs that are trusted during a key rotation.
    extra_authorities: Vec<CaCertificate>,
    /// The stored addresses of the members, once they have been compared.
    addresses: Option<Vec<(NodeId, String)>>,
}

/// The CA key, if this node has it. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct SharedAuthority(Rc<RefCell<Option<Rc<Authority>>>>);

impl SharedAuthority {
    pub(crate) fn get(&self) -> Option<Rc<Authority>> {
        self.0.borrow().clone()
    }

    fn clear(&self) {
        *self.0.borrow_mut() = None;
    }

    fn set(&self, authority: Authority) {
        *self.0.borrow_mut() = Some(Rc::new(authority));
    }
}

/// The state of the identity files found at startup.
pub(super) enum StoredIdentity {
    /// Complete and valid.
    Good(IdentityFiles),
    /// The node is a member, but its certificate is expired or damaged.
    Stale {
        /// The trusted CA.
        trusted: CaCertificate,
        /// The certificate, if it is expired but intact.
        expired: Option<Leaf>,
    },
}

impl IdentityFiles {
    /// Generates a new CA and an identity signed by it.
    pub(super) async fn generate(node: NodeId, storage: Storage, now: WallClock) -> Result<Self, BootstrapError> {
        Self::under(Authority::from_seed(&AuthoritySeed::draw())?, node, storage, now).await
    }

    /// Creates an identity signed by `authority`.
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

    /// Stores an identity issued by another node.
    pub(super) async fn of(leaf: Leaf, trusted: CaCertificate, storage: Storage) -> Result<Self, BootstrapError> {
        let current = TlsIdentity::new(&leaf, trusted.clone())?.for_edge(is_edge_folder(storage.folder()));
        write(&storage, AUTHORITY, trusted.pem()).await?;
        keep(&storage, &leaf).await?;
        Ok(Self::new(current, leaf, Some(storage)))
    }

    /// Keeps the identity of a pool node, which ends with its process.
    pub(super) fn in_memory(leaf: Leaf, trusted: CaCertificate) -> Result<Self, BootstrapError> {
        Ok(Self::new(TlsIdentity::new(&leaf, trusted)?, leaf, None))
    }

    fn new(current: TlsIdentity, leaf: Leaf, storage: Option<Storage>) -> Self {
        let authority = SharedAuthority::default();
        Self { current, leaf, authority, storage, extra_authorities: Vec::new(), addresses: None }
    }

    /// Fails on a pool node.
    pub(super) fn storage(&self) -> io::Result<&Storage> {
        self.storage.as_ref().ok_or_else(|| io::Error::other("a pool node stores nothing"))
    }

    /// Loads the stored identity. Reissues an expiring or damaged certificate if the CA key is available.
    pub(super) async fn read(
        (folder, storage): (&Path, Storage),
        node: NodeId,
        now: WallClock,
    ) -> Result<StoredIdentity, BootstrapError> {
        let trusted = CaCertificate::from_pem(&fs::read(folder.join(AUTHORITY))?)?;
        let authority = match fs::read(folder.join(AUTHORITY_KEY)) {
            // A crash during key rotation can leave another CA's key. The node then requests the right one.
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
            // Still valid, so it can be renewed in the background.
            (Ok(leaf), None) if !leaf.is_over(now) => leaf,
            // An edge serves its site first, and renews once it has an uplink.
            (Ok(leaf), None) if is_edge_folder(folder) => leaf,
            (expired, None) => return Ok(StoredIdentity::Stale { trusted, expired: expired.ok() }),
        };
        let current = TlsIdentity::new(&leaf, trusted.clone())?.for_edge(is_edge_folder(folder));
        let extra_authorities = also(folder)?;
        current.trust(trusted, &extra_authorities)?;
        let identity_files = Self { extra_authorities, ..Self::new(current, leaf, Some(storage)) };
        if let Some(authority) = authority {
            identity_files.authority.set(authority);
        }
        Ok(StoredIdentity::Good(identity_files))
    }

    /// Stores a new certificate and starts presenting it.
    pub(crate) async fn renew(&mut self, leaf: Leaf) -> Result<(), BootstrapError> {
        if let Some(storage) = &self.storage {
            keep(storage, &leaf).await?;
        }
        self.current.replace(&leaf)?;
        self.leaf = leaf;
        Ok(())
    }

    /// Switches to the certificate and CA that the cluster gave a returning edge.
    pub(super) async fn rejoin(&mut self, joined: &JoinedCluster) -> Result<(), BootstrapError> {
        let leaf = joined.leaf.renewed(joined.leaf.certificate().clone())?;
        self.adopt(leaf, joined.authority.clone(), None).await?;
        self.trust_only_own_ca().await?;
        Ok(keep_members(self.storage()?, &joined.members).await?)
    }

    /// Stores the core nodes' addresses if they have changed. An edge needs them if it loses its view.
    pub(super) async fn keep_addresses(&mut self, addresses: Vec<(NodeId, String)>) -> io::Result<()> {
        let Some(storage) = &self.storage else { return Ok(()) };
        if *self.addresses.get_or_insert_with(|| members(storage.folder())) != addresses && !addresses.is_empty() {
            keep_members(storage, &addresses).await?;
            self.addresses = Some(addresses);
        }
        Ok(())
    }

    /// Adds a trusted CA.
    pub(super) async fn trust_also(&mut self, authority: CaCertificate) -> Result<(), BootstrapError> {
        let mut others = self.extra_authorities.clone();
        others.push(authority);
        self.set_extra_authorities(others).await
    }

    async fn set_extra_authorities(&mut self, others: Vec<CaCertificate>) -> Result<(), BootstrapError> {
        if let Some(storage) = &self.storage {
            write(storage, EXTRA_AUTHORITIES, others.iter().map(CaCertificate::pem).collect()).await?;
        }
        self.extra_authorities = others;
        Ok(self.current.trust(self.current.authority(), &self.extra_authorities)?)
    }

    /// Switches to a CA that is already trusted. The previous CA stays trusted.
    pub(super) async fn adopt(
        &mut self,
        leaf: Leaf,
        authority: CaCertificate,
        key: Option<Authority>,
    ) -> Result<(), BootstrapError> {
        self.trust_also(self.current.authority()).await?;
        if let Some(storage) = &self.storage {
            keep(storage, &leaf).await?;
            write(storage, AUTHORITY, authority.pem()).await?;
        }
        self.current.trust(authority, &self.extra_authorities)?;
        self.current.replace(&leaf)?;
        self.leaf = leaf;
        self.authority.clear();
        match key {
            Some(key) => self.take_authority(key).await,
            None => Ok(()),
        }
    }

    /// Stops trusting all CAs except the node's own.
    pub(super) async fn trust_only_own_ca(&mut self) -> Result<(), BootstrapError> {
        self.set_extra_authorities(Vec::new()).await
    }

    /// Stores the CA key.
    pub(crate) async fn take_authority(&mut self, authority: Authority) -> Result<(), BootstrapError> {
        write(self.storage()?, AUTHORITY_KEY, authority.key_pem()).await?;
        self.authority.set(authority);
        Ok(())
    }
}

/// Reads the additional trusted CAs.
fn also(folder: &Path) -> Result<Vec<CaCertificate>, BootstrapError> {
    match fs::read(folder.join(EXTRA_AUTHORITIES)) {
        Ok(pem) => Ok(CaCertificate::all_from_pem(&pem)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

/// Whether a data folder belongs to a node that joined as an edge.
pub fn is_edge_folder(folder: &Path) -> bool {
    folder.join(EDGE).exists()
}

/// Sets the log and the keys of a data folder aside, so that it belongs to no cluster, and stores `state`. Returns the
/// subfolder that has them now. The node must not be a member yet in this process.
pub async fn set_cluster_aside(storage: &Storage, state: &mut NodeState) -> io::Result<PathBuf> {
    state.cluster = None;
    state.founder = false;
    storage
        .set_aside(&[AUTHORITY, AUTHORITY_KEY, EXTRA_AUTHORITIES, CERTIFICATE, KEY, PAIR, MEMBERS, JOIN_KEY], state)
        .await
}

/// Marks the data folder as that of an edge, with the mark of the last token that it has tried, or unmarks it.
pub(super) async fn set_edge(storage: &Storage, token: Option<String>) -> io::Result<()> {
    match (token, is_edge_folder(storage.folder())) {
        (Some(token), _) => write(storage, EDGE, token).await,
        (None, true) => fs::remove_file(storage.folder().join(EDGE)),
        (None, false) => Ok(()),
    }
}

/// Whether this is the mark of the last token that an edge has tried.
pub(super) fn has_tried(folder: &Path, token: &str) -> bool {
    fs::read_to_string(folder.join(EDGE)).is_ok_and(|tried| tried == token)
}

/// Returns the node that the stored certificate belongs to.
pub(super) fn certified_node(folder: &Path) -> Option<NodeId> {
    leaf(folder).ok().map(|leaf| leaf.node())
}

/// Marks a restored folder as that of a cluster whose keys were rotated, so that its CA does not derive from a secret.
pub async fn mark_rotated_keys(storage: &Storage) -> io::Result<()> {
    write(storage, EXTRA_AUTHORITIES, String::new()).await
}

/// Whether this node has taken part in a key rotation, which ends the bootstrap secret.
pub fn has_rotated_keys(folder: &Path) -> bool {
    folder.join(EXTRA_AUTHORITIES).exists()
}

/// Whether the folder contains the CA key.
pub fn has_authority(folder: &Path) -> bool {
    folder.join(AUTHORITY_KEY).exists()
}

/// Writes a certificate and its key in a crash-safe order.
async fn keep(storage: &Storage, leaf: &Leaf) -> io::Result<()> {
    write(storage, PAIR, leaf.certificate_pem() + &leaf.key_pem()).await?;
    write(storage, KEY, leaf.key_pem()).await?;
    write(storage, CERTIFICATE, leaf.certificate_pem()).await
}

/// Reads the certificate and key from their separate files, falling back to the combined file.
fn leaf(folder: &Path) -> Result<Leaf, BootstrapError> {
    let from_separate_files =
        || Ok::<_, BootstrapError>(Leaf::from_pem(&fs::read(folder.join(CERTIFICATE))?, &fs::read(folder.join(KEY))?)?);
    let from_pair_file = || {
        let pair = fs::read(folder.join(PAIR))?;
        Ok::<_, BootstrapError>(Leaf::from_pem(&pair, &pair)?)
    };
    from_separate_files().or_else(|error| from_pair_file().map_err(|_| error))
}

/// Loads or generates the key for a join request. It is persisted before the request is sent: a token admits only one
/// key, and a node that crashes before reading the response must retry with that key.
pub(super) async fn waiting_key(folder: &Path, storage: &Storage) -> Result<LeafKey, BootstrapError> {
    match fs::read(folder.join(JOIN_KEY)) {
        Ok(pem) => Ok(LeafKey::from_pem(&pem)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let key = LeafKey::draw()?;
            write(storage, JOIN_KEY, key.pem()).await?;
            Ok(key)
        }
        Err(error) => Err(error.into()),
    }
}

/// Removes the join key once it is stored with its certificate.
pub(super) fn forget_waiting_key(folder: &Path) {
    // A leftover file is harmless.
    let _ = fs::remove_file(folder.join(JOIN_KEY));
}

/// Stores the members' addresses at join time. The node knows no other peers until it has read the log.
pub(super) async fn keep_members(storage: &Storage, members: &[(NodeId, String)]) -> io::Result<()> {
    let lines: String = members.iter().map(|(node, address)| format!("{node} {address}\n")).collect();
    write(storage, MEMBERS, lines).await
}

/// Reads the addresses stored by [`keep_members`].
pub(super) fn members(folder: &Path) -> Vec<(NodeId, String)> {
    let text = fs::read_to_string(folder.join(MEMBERS)).unwrap_or_default();
    let member = |line: &str| {
        let (node, address) = line.split_once(' ')?;
        Some((NodeId(u64::from_str_radix(node, 16).ok()?), address.to_owned()))
    };
    text.lines().filter_map(member).collect()
}

async fn write(storage: &Storage, file: StateEntry, text: String) -> io::Result<()> {
    storage.replace(file, text.into_bytes()).await.map_err(io::Error::other)?
}
