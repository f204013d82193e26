//! Reads a profile from AWS's shared files, `~/.aws/config` and `~/.aws/credentials`. Blocks.

use std::collections::BTreeMap;
use std::env;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use weft_config::encoding;

/// The settings of one profile, by their name in lower case.
pub(super) type AwsProfile = BTreeMap<String, String>;

/// Reads the profile that is named here, or by `AWS_PROFILE`. Only the default one may be missing.
pub(super) fn load(name: Option<&str>) -> io::Result<AwsProfile> {
    let named = name.map(str::to_owned).or_else(|| env::var("AWS_PROFILE").ok()).filter(|name| !name.is_empty());
    let (name, mut profile) = (named.as_deref().unwrap_or("default"), AwsProfile::new());
    for (variable, default) in [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")] {
        let chosen = env::var_os(variable).map(PathBuf::from);
        let Some(file) = chosen.clone().or_else(|| Some(env::home_dir()?.join(".aws").join(default))) else { continue };
        match encoding::read(&file) {
            Ok(decoded) => profile.extend(parse(&decoded.text, name)),
            // A service often has no home folder that it may read.
            Err(error) if error.kind() == ErrorKind::NotFound || chosen.is_none() => {}
            Err(error) => return Err(io::Error::new(error.kind(), format!("{}: {error}", file.display()))),
        }
    }
    if named.is_some() && profile.is_empty() {
        return Err(io::Error::other(format!("the AWS profile `{name}` is in neither credential file")));
    }
    Ok(profile)
}

/// Returns the settings in the section `[NAME]` or `[profile NAME]`.
fn parse(text: &str, name: &str) -> AwsProfile {
    let (mut profile, mut is_inside) = (AwsProfile::new(), false);
    for line in text.split(['\r', '\n']).map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let section = section.trim();
            is_inside = section.strip_prefix("profile ").unwrap_or(section).trim() == name;
        } else if let Some((key, value)) = line.split_once('=').filter(|(_, value)| is_inside && !value.is_empty()) {
            profile.insert(key.trim().to_ascii_lowercase(), value.trim().to_owned());
        }
    }
    profile
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_section_is_read() {
        let text =
            "[default]\r\nregion = a\r\n[ profile site ] # x\r\n; region = b\r\nREGION=c\r\ns3 =\r\nkey = d=e\r\n";
        let pairs = |name| parse(text, name).iter().map(|(key, value)| format!("{key} {value}")).collect::<Vec<_>>();
        assert_eq!(pairs("default"), ["region a"]);
        assert_eq!(pairs("site"), ["key d=e", "region c"]);
        assert!(pairs("other").is_empty());
    }
}
