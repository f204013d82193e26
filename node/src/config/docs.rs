//! The table of keys as Markdown, for `docs/configuration.md`.

use std::fmt::Write;

use super::keys::{self, Key, KeyGroup, KeyTable, Kind, Reload, Replacement, Scope};

/// The whole page. `weft config docs` prints it.
pub fn markdown() -> String {
    let mut page = String::from(HEAD);
    table(&mut page, &keys::GLOBAL);
    section(&mut page, "cluster", keys::CLUSTER);
    section(&mut page, "cluster.bootstrap", keys::BOOTSTRAP);
    page.push_str("\n## Path keys\n\nUnder `pathDefaults`, and under each name in `paths`.\n");
    table(&mut page, &keys::PATH);
    deprecated(&mut page, "Deprecated keys", &keys::GLOBAL);
    deprecated(&mut page, "Deprecated path keys", &keys::PATH);
    page
}

const HEAD: &str = "<!-- Made by `weft config docs > docs/configuration.md`; the data is in node/src/config/keys. -->

# Configuration keys

Weft looks for `weft.yml`, then `mediamtx.yml`, in the working directory, then in `/etc/weft` and `/etc/mediamtx`. Each key can
also be set by an environment variable (`WEFT_LOGLEVEL`, `MTX_LOGLEVEL`, `WEFT_PATHS_CAM_MAXREADERS`) or with
`--set logLevel=debug`. The command line overrides `WEFT_*`, which overrides `MTX_*`, which overrides the file.
`WEFT_API` is the URL of a node for the admin commands; use `MTX_API` for the key `api`.
A field of a list's entry is `MTX_WEBRTCICESERVERS2_0_URL`; entries count from 0.

A key without a version under *Served since* is accepted and has no effect yet: the node says so in a warning.

*Scope* says where a key is stored. A *node* key is read from the node's file; changes made through the API (`PATCH
/v3/config/global/patch`) are saved in its data folder and override the file. A *cluster* key is shared by all nodes. With two or more
nodes it is imported from one node's file when the cluster forms, and after that only the API or `weft config import` changes it;
a file that differs is reported and not applied. A standalone node reads it from the file, and API changes override the file.
A key marked *same on all* is needed before the cluster has formed: give it the same value in every node's file.

A running node reloads its file when it changes, or on `SIGHUP`. *Reload* says whether a change applies at once, to new streams,
or after a restart. An invalid file changes nothing.

A path is looked up by its exact name, then in regular expressions (names that begin with `~`) in order of their names, then in
`all_others` (or `all`). Without `paths` in the file there is one path, `all_others`, with the defaults.

## Keys
";

fn table(page: &mut String, table: &KeyTable) {
    for KeyGroup { title, keys } in table.groups {
        let _ = write!(page, "\n### {title}\n\n");
        rows(page, keys, None);
    }
}

fn section(page: &mut String, name: &str, keys: &[Key]) {
    let _ = write!(page, "\n### `{name}`\n\n");
    rows(page, keys, name.split('.').next().and_then(|top| keys::GLOBAL.find(top)));
}

/// Keys inside a map are reloaded as a whole with `parent`, the top-level key that holds them.
fn rows(page: &mut String, keys: &[Key], parent: Option<&Key>) {
    page.push_str("| Key | Takes | Default | Scope | Reload | Served since | |\n|---|---|---|---|---|---|---|\n");
    for key in keys {
        let scope = match key.scope {
            Scope::Node => "node",
            Scope::Alike => "node, same on all",
            Scope::Cluster => "cluster",
        };
        let reload = match parent.unwrap_or(key).reload {
            Reload::Now => "at once",
            Reload::NextStream => "new streams",
            Reload::Restart => "restart",
        };
        let Key { name, doc, .. } = key;
        let (takes, default, since) = (key.kind.expected(), default(key), key.since.unwrap_or("–"));
        let _ = writeln!(page, "| `{name}` | {takes} | {default} | {scope} | {reload} | {since} | {doc} |");
    }
}

fn default(key: &Key) -> String {
    match (key.kind, key.default) {
        (Kind::Section(_) | Kind::PathKeys, _) => String::new(),
        (_, "") => "`\"\"`".to_owned(),
        (_, text) => format!("`{text}`"),
    }
}

fn deprecated(page: &mut String, title: &str, table: &KeyTable) {
    let _ = write!(page, "\n## {title}\n\nAccepted with a warning.\n\n| Key | Now |\n|---|---|\n");
    for old in table.deprecated {
        let now = match old.now {
            Replacement::Is(new) => format!("`{new}`"),
            Replacement::Kept(_, new) => format!("still works; replaced by `{new}`"),
            Replacement::AuthEndpoint => "`authHTTPAddress`, with `authMethod: http`".to_owned(),
            Replacement::IsNot(new) => format!("`{new}`, with the opposite value"),
            Replacement::OneOf(new) => format!("`{new}`, a list"),
            Replacement::PathDefault(new) => format!("`pathDefaults`: `{new}`"),
            Replacement::See(new) => format!("no effect; see `{new}`"),
            Replacement::IceServers(new) => format!("more entries of `{new}`"),
            Replacement::Gone => "no effect".to_owned(),
        };
        let _ = writeln!(page, "| `{}` | {now} |", old.name);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn keys_inside_cluster_need_a_restart() {
        let page = super::markdown();
        for key in ["| `zone` |", "| `secretFile` |"] {
            assert!(page.lines().any(|row| row.starts_with(key) && row.contains("| restart |")), "{key}");
        }
    }

    #[test]
    fn the_page_is_up_to_date() {
        let page = include_str!("../../../docs/configuration.md");
        assert!(page == super::markdown(), "run: cargo run -p weft-node -- config docs > docs/configuration.md");
    }
}
