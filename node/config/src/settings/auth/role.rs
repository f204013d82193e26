//! The entries of `authJWTRoles`, which turn the claims of an identity provider into permissions.

use serde_json::Value as Json;
use weft_base::text::sanitize;

use super::read::{parse_permissions, revision, text};
use super::{Access, IssuerConfig, Permission};

/// The permissions of the tokens in which a claim has a certain value.
#[derive(Clone, Debug, PartialEq)]
pub struct RoleConfig {
    /// The `iss` of those tokens.
    pub issuer: String,
    /// The claim's name. A dot may lead into a nested claim.
    pub claim: String,
    /// The string that the claim is, or that its list contains.
    pub value: String,
    /// Identifies the issuer, claim and value, and is the same on all nodes.
    pub id: u64,
    /// `permissions`.
    pub permissions: Vec<Permission>,
}

impl RoleConfig {
    /// Reads an entry. Without an `issuer`, it belongs to `main_issuer`.
    pub(super) fn parse(record: &Json, main_issuer: &str, issuers: &[IssuerConfig]) -> Result<Self, String> {
        let claim = text(record, "claim")?;
        let value = text(record, "value")?;
        if claim.is_empty() || value.is_empty() {
            return Err("a role needs `claim` and `value`, like `{claim: groups, value: guards, …}`".into());
        }
        let mut issuer = text(record, "issuer")?;
        if issuer.is_empty() {
            main_issuer.clone_into(&mut issuer);
        }
        // A provider writes the same groups into its tokens for other applications, and other tenants have their own `admin`.
        let mut named = issuers.iter().filter(|known| known.issuer.as_ref() == Some(&issuer)).peekable();
        if named.peek().is_none() && !issuer.is_empty() {
            return Err(format!("`{}` is in neither `authJWTIssuer` nor `authJWTIssuers`", sanitize(&issuer)));
        }
        if issuer.is_empty() || named.any(|known| known.audience.is_none()) {
            return Err(
                "a role needs `authJWTIssuer` and `authJWTAudience`, or tokens for other services get it".into()
            );
        }
        let id = revision(&[&issuer, &claim, &value]);
        Ok(Self { issuer, claim, value, id, permissions: parse_permissions(record)? })
    }

    /// Whether one of its permissions matches.
    pub fn allows(&self, access: &Access<'_>) -> bool {
        self.permissions.iter().any(|permission| permission.allows(access))
    }
}
