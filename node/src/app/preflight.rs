//! Finds problems that would keep a node from starting on this machine, or lock its administrator out, for `weft config check`.
//!
//! Ports are not tested, because the running node usually holds them while a changed file is checked. The exception
//! is the port for ACME challenges, which needs privileges and often belongs to a web server.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, absolute};

use weft_admin::acme::PRIVILEGED_PORT_HINT;
use weft_base::sys::ports::{self, IpProtocol};
use weft_config::section::CertificateFiles;
use weft_config::{LoadedConfig, Problem, pem};
use weft_serve::server::{check_certificate, resolve};

use super::cluster;

/// Lists the missing prerequisites, each with the key that requires it.
pub(crate) fn missing(loaded: &LoadedConfig) -> Vec<Problem> {
    // TLS configurations need a provider. If one is already installed, it is the same one.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let config = &loaded.config;
    let problem = |key: &str, message: String| Problem::new(&loaded.place(key), message);
    let mut missing = Vec::new();
    for CertificateFiles { switch, keys, files } in config.declarations().filter_map(|declared| declared.certificate) {
        // A service may have a different working directory, so report absolute paths.
        let [certificate, key] = files.map(|file| absolute(&file).unwrap_or(file));
        if let Err(error) = check_certificate(&certificate, &key) {
            let [certificate_key, key_key] = keys;
            let message = format!(
                "cannot load the TLS certificate: {error}; set `{certificate_key}` and `{key_key}`, or write \
                 `{switch}: no`"
            );
            // Point at the switch, which is the one key that is certainly set.
            missing.push(problem(switch, message));
        }
    }
    if let Err(failure) = cluster::mode(config) {
        missing.push(problem("cluster.bootstrap.secretFile", failure.to_string()));
    }
    if config.auth.has_lost_last_administrator() {
        let message = "no administrator can log in: one needs a `pass`, and `action: api` without a `path`";
        missing.push(problem("authInternalUsers", message.to_owned()));
    }
    for listener in config.listeners() {
        let message = match listener.address.resolve() {
            Err(error) => error.to_string(),
            Ok(address) if !is_of_this_machine(address) => format!("this machine has no address {}", address.ip()),
            Ok(_) => continue,
        };
        missing.push(problem(listener.key, format!("`{}`: {message}", listener.key)));
    }
    let socket_file = config.api.declaration().socket_file;
    if let Some(folder) = socket_file.as_deref().and_then(Path::parent).filter(|folder| !is_folder(folder)) {
        missing.push(problem("apiAddress", format!("`apiAddress`: there is no folder {}", folder.display())));
    }
    if config.data_dir.exists() && !config.data_dir.is_dir() {
        missing.push(problem("dataDir", format!("`dataDir`: {} is not a folder", config.data_dir.display())));
    }
    if let Some(folder) = config.log.file.as_deref().and_then(Path::parent).filter(|folder| !is_folder(folder)) {
        missing.push(problem("logFile", format!("`logFile`: there is no folder {}", folder.display())));
    }
    if let Some(Err(error)) = config.acme.as_ref().and_then(|acme| acme.ca_file.as_deref()).map(pem::roots) {
        missing.push(problem("acmeCAFile", format!("`acmeCAFile`: {error}")));
    }
    missing.extend(challenge_port(loaded).and_then(|(problem, is_certain)| is_certain.then_some(problem)));
    for (name, mistake) in weft_media::filler::unplayable(config) {
        missing.push(problem(&format!("paths.{name}.alwaysAvailableFile"), format!("path `{name}`: {mistake}")));
    }
    missing.dedup();
    missing
}

/// Returns a possible startup problem that cannot be confirmed with this user's privileges.
pub(crate) fn doubtful(loaded: &LoadedConfig) -> Option<Problem> {
    challenge_port(loaded).and_then(|(problem, is_certain)| (!is_certain).then_some(problem))
}

/// Why the port for ACME challenges cannot be bound, and whether it is certain that the node itself is not the cause.
fn challenge_port(loaded: &LoadedConfig) -> Option<(Problem, bool)> {
    let address = resolve("ACME", &loaded.config.acme.as_ref()?.listener.address).ok()?;
    let (cause, is_certain) = match TcpListener::bind(address).err()?.kind() {
        ErrorKind::PermissionDenied => (format!("this user may not bind it; {PRIVILEGED_PORT_HINT}"), true),
        ErrorKind::AddrInUse => {
            let holder = ports::port_owner(address, IpProtocol::Tcp);
            if holder.as_ref().is_some_and(|holder| holder.name == "weft") {
                return None;
            }
            let advice = "set `acmeAddress` to a free port, and have that program forward the challenges";
            (format!("{}; {advice}", ports::taken(address, IpProtocol::Tcp)), holder.is_some())
        }
        _ => return None,
    };
    let message = format!("cannot listen for ACME challenges on port {}: {cause}", address.port());
    Some((Problem::new(&loaded.place("acme"), message), is_certain))
}

/// Binds an ephemeral port, so that ports in use do not affect the result.
fn is_of_this_machine(address: SocketAddr) -> bool {
    let bound = TcpListener::bind((address.ip(), 0));
    address.ip().is_unspecified() || !bound.is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}

fn is_folder(folder: &Path) -> bool {
    folder.as_os_str().is_empty() || folder.is_dir()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_config::{Config, LoadSource};

    #[test]
    fn missing_prerequisites_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let made = rcgen::generate_simple_self_signed(vec!["a.example".into()]).unwrap();
        std::fs::write(at("a.crt"), made.cert.pem()).unwrap();
        std::fs::write(at("a.key"), made.signing_key.serialize_pem()).unwrap();
        std::fs::write(at("secret"), "x").unwrap();
        let problems_of = |text: &str| {
            let text = text.replace("HERE", &folder.path().display().to_string());
            std::fs::write(at("weft.yml"), text).unwrap();
            let loaded = Config::load(&LoadSource::file(at("weft.yml"))).unwrap_or_else(|errors| panic!("{errors}"));
            missing(&loaded).iter().map(|problem| problem.message.clone()).collect::<Vec<_>>()
        };
        let secret =
            |file: &str| format!("cluster: {{bootstrap: {{expect: 1, peers: [a], secretFile: HERE/{file}}}}}\n");
        for (text, part) in [
            ("rtspEncryption: optional\n", "server.crt"),
            ("apiEncryption: yes\napiServerCert: HERE/secret\n", "no certificate found"),
            ("hlsEncryption: yes\nhlsServerCert: HERE/a.crt\nhlsServerKey: HERE/secret\n", "/secret"),
            (&secret("none"), "cannot read the cluster's secret"),
            ("hlsAddress: 192.0.2.1:8888\n", "`hlsAddress`: this machine has no address 192.0.2.1"),
            ("dataDir: HERE/secret\n", "is not a folder"),
            ("authInternalUsers: [{user: a, permissions: [{action: api}]}]", "no administrator"),
            ("authInternalUsers: [{user: a, pass: b, permissions: [{action: api, path: door}]}]", "no administrator"),
            ("logDestinations: [file]\nlogFile: HERE/none/weft.log\n", "there is no folder"),
        ] {
            let found = problems_of(text);
            assert!(found.len() == 1 && found[0].contains(part), "{text}: {found:?}");
        }
        for text in [
            "hlsEncryption: yes\nhlsServerCert: HERE/a.crt\nhlsServerKey: HERE/a.key\nhlsAddress: 127.0.0.1:0\n",
            "hlsEncryption: yes\nhls: no\n",
            "authInternalUsers: [{user: a, permissions: [{action: api}]}, {user: b, pass: c, permissions: [{action: api}]}]",
            "authInternalUsers: [{user: a, permissions: [{action: api}]}]\ncompatibility: mediamtx",
            &secret("secret"),
        ] {
            assert_eq!(problems_of(text), Vec::<String>::new(), "{text}");
        }
    }
}
