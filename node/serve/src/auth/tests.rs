//! Tests of internal users through the manager. Endpoints and JWTs need a server, so the system tests cover them.

use futures_util::FutureExt as _;
use weft_config::auth::AuthConfig;

use super::*;

/// The hashes are of `bob`, `secret` and `secret`, made with `openssl` and the `argon2` command.
const USERS: &str = "authInternalUsers:
- {user: ann, pass: 'pä:ss', ips: [10.0.0.0/8], permissions: [{action: read, path: '~^cam[0-9]$'}]}
- {user: ann, pass: 'pä:ss', permissions: [{action: publish, path: own}, {action: api}]}
- user: sha256:gbY32PzSxtpjWeaWMROhFw3nleS3JbhNHgtM/Z7FjOk=
  pass: sha256:K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=
  permissions: [{action: read}]
- user: eve
  pass: argon2:$argon2id$v=19$m=4096,t=3,p=1$c2FsdEl0V2l0aFNhbHQ$qB0LZSibfphwsW+i6uhgEe4c7K82p1UsO9/UDBs12R8
  permissions: [{action: read}]
- {user: any, permissions: [{action: read, path: lobby}]}
";

fn manager() -> AuthManager {
    AuthManager::new(AuthConfig::from_yaml(USERS), Arc::default(), Some("t0ken".into()))
}

/// `client` is the address and the value after `Bearer`.
async fn ask(manager: &AuthManager, client: (&str, &str), action: Action, path: &str) -> AuthDecision {
    decide(manager, client, action, path, false).await
}

async fn decide(
    manager: &AuthManager,
    client: (&str, &str),
    action: Action,
    path: &str,
    needs_login: bool,
) -> AuthDecision {
    let (path, peer) = (PathName::new(path).ok(), SocketAddr::new(client.0.parse().unwrap(), 1));
    let sent = ClientCredentials::from_header(&format!("Bearer {}", client.1));
    let (path, credentials) = (path.as_ref(), sent.as_ref().map(Credentials::from));
    manager
        .check(&AuthRequest {
            action,
            path,
            query: "",
            protocol: "",
            peer,
            credentials,
            id: None,
            user_agent: "",
            needs_login,
        })
        .await
}

const INSIDE: &str = "10.1.2.3";
const OUTSIDE: &str = "192.0.2.1";

#[tokio::test]
async fn users_get_their_configured_permissions() {
    use {Action::*, AuthError::*};
    let manager = manager();
    for (client, action, path, expected) in [
        ((INSIDE, "ann:pä:ss"), Read, "cam1", Ok(Some("ann"))),
        ((INSIDE, "ann:pä:ss"), Read, "cam12", Err(Forbidden)),
        ((OUTSIDE, "ann:pä:ss"), Read, "cam1", Err(Forbidden)),
        ((OUTSIDE, "ann:pä:ss"), Publish, "own", Ok(Some("ann"))),
        ((OUTSIDE, "ann:pä:ss"), Publish, "own/x", Err(Forbidden)),
        ((INSIDE, "ann:"), Read, "cam1", Err(WrongCredentials)),
        ((INSIDE, "bob:secret"), Read, "x", Ok(Some("bob"))),
        ((INSIDE, "bob:sha256:K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols="), Read, "x", Err(WrongCredentials)),
        ((INSIDE, "eve:secret"), Read, "x", Ok(Some("eve"))),
        ((INSIDE, "eve:other"), Read, "x", Err(WrongCredentials)),
        ((INSIDE, ""), Read, "x", Err(NoCredentials)),
        ((INSIDE, ""), Read, "lobby", Ok(None)),
        ((INSIDE, "bob:made up"), Read, "lobby", Ok(None)),
        ((INSIDE, "bob:secret"), Read, "lobby", Ok(Some("bob"))),
        (("::1", ""), Api, "", Err(NoCredentials)),
        (("::1", "t0ken"), Api, "", Ok(Some("local"))),
        (("::1", "t0ken"), Read, "x", Err(NoCredentials)),
    ] {
        let got = match ask(&manager, client, action, path).await {
            AuthDecision::Allow { user, .. } => Ok(user),
            AuthDecision::Refuse(error) => Err(error),
        };
        assert_eq!(got, expected.map(|user| user.map(Arc::from)), "{client:?} {action:?} {path}");
    }
    assert_eq!((manager.counters().accepted, manager.counters().failed), (5, 7));
}

#[tokio::test]
async fn only_relevant_changes_revoke_a_lease() {
    for (from, to, ends) in [
        ("user: eve", "user: eva", false),
        ("cam[0-9]", "cam[0-5]", false),
        ("cam[0-9]", "cam[2-9]", true),
        ("10.0.0.0/8", "10.9.0.0/16", true),
        ("pä:ss", "new", true),
        ("user: ann", "user: anne", true),
        ("authInternalUsers", "authMethod: jwt\nauthJWTJWKS: http://localhost/\nauthInternalUsers", true),
    ] {
        let manager = manager();
        let decision = ask(&manager, (INSIDE, "ann:pä:ss"), Action::Read, "cam1").await;
        let AuthDecision::Allow { lease: Some(lease), .. } = decision else { panic!("{decision:?}") };
        assert!(lease.clone().revoked().now_or_never().is_none());
        manager.reconfigure(&AuthConfig::from_yaml(&USERS.replace(from, to)));
        let path = PathName::new("cam1").unwrap();
        let access = Access { action: Action::Read, path: Some(&path), address: INSIDE.parse().unwrap() };
        assert_eq!(manager.resume(lease.grant.clone(), &access, false).is_none(), ends, "{to}");
        assert_eq!(lease.revoked().now_or_never().is_some(), ends, "{to}");
    }
}

#[tokio::test]
async fn anonymous_access_is_no_login() {
    use AuthError::*;
    let manager = manager();
    for (login, path, expected) in [
        ("", "lobby", Err(NoCredentials)),
        ("any:", "lobby", Err(WrongCredentials)),
        ("any:made up", "lobby", Err(WrongCredentials)),
        ("bob:made up", "lobby", Err(WrongCredentials)),
        ("made-up-token", "lobby", Err(NoCredentials)),
        ("bob:secret", "lobby", Ok("bob")),
        // Administrators get what is open to everybody, and no more.
        ("ann:pä:ss", "lobby", Ok("ann")),
        ("ann:pä:ss", "vault", Err(Forbidden)),
        ("t0ken", "lobby", Ok("local")),
        ("t0ken", "vault", Err(NoCredentials)),
    ] {
        let got = match decide(&manager, (OUTSIDE, login), Action::Read, path, true).await {
            AuthDecision::Allow { user, .. } => Ok(user),
            AuthDecision::Refuse(error) => Err(error),
        };
        assert_eq!(got, expected.map(|user| Some(Arc::from(user))), "{login} {path}");
    }
}

#[tokio::test]
async fn anonymous_access_upholds_no_login() {
    let manager = manager();
    let path = PathName::new("lobby").unwrap();
    let access = Access { action: Action::Read, path: Some(&path), address: OUTSIDE.parse().unwrap() };
    assert!(manager.resume(Grant::Anonymous, &access, false).is_some());
    assert!(manager.resume(Grant::Anonymous, &access, true).is_none());

    let decision = decide(&manager, (OUTSIDE, "ann:pä:ss"), Action::Read, "lobby", true).await;
    let AuthDecision::Allow { lease: Some(lease), .. } = decision else { panic!("{decision:?}") };
    assert!(lease.clone().revoked().now_or_never().is_none());
    manager.reconfigure(&AuthConfig::from_yaml(&USERS.replace("pä:ss", "new")));
    assert!(lease.revoked().now_or_never().is_some());
}

#[test]
fn debug_output_redacts_secrets() {
    let shown = [Credentials::Password { user: "joe", password: "pä:ss" }, Credentials::Token("pä:ss")];
    let text = format!("{shown:?} {:?}", AuthConfig::from_yaml(USERS));
    assert!(text.contains("joe") && !text.contains("pä:ss"), "{text}");
}
