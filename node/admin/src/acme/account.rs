//! The account at the authority (RFC 8555 section 7.3). Nodes share one, because a binding key may be valid only once.

use std::time::SystemTime;

use instant_acme::{Account, AccountCredentials, ExternalAccountKey, NewAccount};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tracing::info;
use weft_config::acme::AcmeConfig;

use super::client::AuthorityClient;
use super::{AcmeError, AcmeState};

/// An account as stored and sent to other nodes. No `Debug`, because it holds the key.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StoredAccount {
    directory: String,
    /// The contact address registered with the authority.
    email: Option<String>,
    /// `AccountCredentials`, which cannot be cloned.
    credentials: Value,
    /// Higher than the generation of the account that this one replaced.
    #[serde(default)]
    generation: u64,
}

impl StoredAccount {
    /// All nodes adopt the account with the highest rank. The URL decides between accounts that nodes created separately.
    fn rank(&self) -> (u64, Option<&str>) {
        (self.generation, self.credentials["id"].as_str())
    }

    pub(super) async fn open(&self, client: &AuthorityClient) -> Result<Account, AcmeError> {
        let credentials = AccountCredentials::deserialize(&self.credentials).map_err(|_| AcmeError::DamagedAccount)?;
        Ok(client.account_builder().from_credentials(credentials).await?)
    }
}

impl AcmeState {
    /// Returns this node's account if it belongs to this authority.
    pub(super) fn account_at(&self, directory: &str) -> Option<StoredAccount> {
        self.account.borrow().clone().filter(|account| account.directory == directory)
    }

    /// Adopts the highest-ranked peer account if it outranks this node's.
    pub(super) async fn adopt_account(&self, config: &AcmeConfig, offered: Vec<&StoredAccount>) {
        let own = self.account_at(&config.directory);
        let best = offered.into_iter().max_by_key(|account| account.rank());
        if let Some(best) = best.filter(|best| own.is_none_or(|own| best.rank() > own.rank())) {
            self.save_account(best.clone()).await;
            info!("ACME account received from another node");
        }
    }

    /// Registers a new account, and stores it.
    pub(super) async fn create_account(
        &self,
        config: &AcmeConfig,
        client: &AuthorityClient,
    ) -> Result<Account, AcmeError> {
        let contact = contact(config);
        let contact = contact.as_deref();
        let new =
            NewAccount { contact: contact.as_slice(), terms_of_service_agreed: true, only_return_existing: false };
        let binding = config.external_account().map(|(id, key)| ExternalAccountKey::new(id.to_owned(), &key));
        let directory = config.directory.clone();
        let (account, credentials) = client.account_builder().create(&new, directory.clone(), binding.as_ref()).await?;
        let credentials = serde_json::to_value(credentials).map_err(|_| AcmeError::DamagedAccount)?;
        // The time also outranks accounts of nodes that are down now.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let generation = self.account_at(&directory).map_or(now, |old| now.max(old.generation.saturating_add(1)));
        self.save_account(StoredAccount { directory, email: config.email.clone(), credentials, generation }).await;
        Ok(account)
    }

    /// Reports a changed `acmeEmail` to the authority (RFC 8555 section 7.3.2).
    pub(super) async fn update_contact(&self, config: &AcmeConfig) -> Result<(), AcmeError> {
        let Some(stored) = self.account_at(&config.directory).filter(|stored| stored.email != config.email) else {
            return Ok(());
        };
        let account = stored.open(&AuthorityClient::new(config)?).await?;
        account.update_contacts(contact(config).as_deref().as_slice()).await?;
        self.save_account(StoredAccount { email: config.email.clone(), ..stored }).await;
        info!("ACME account's contact address updated");
        Ok(())
    }

    async fn save_account(&self, account: StoredAccount) {
        self.account.replace(Some(account.clone()));
        let _ = self.store.account.save_in_background(&account).await;
    }
}

fn contact(config: &AcmeConfig) -> Option<String> {
    config.email.as_ref().map(|email| format!("mailto:{email}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replacement_outranks_accounts_of_earlier_releases() {
        let earlier = |id: &str| json!({"directory": "https://ca.test", "email": null, "credentials": {"id": id}});
        let [a, b] = ["a", "b"].map(|id| StoredAccount::deserialize(earlier(id)).unwrap());
        let replacement = StoredAccount { generation: 1, ..a.clone() };
        assert!(a.rank() < b.rank() && b.rank() < replacement.rank());
    }
}
