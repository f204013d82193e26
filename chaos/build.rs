//! Generates the list of built-in experiments, so that adding one needs no Rust code.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=experiments");
    let mut entries = Vec::new();
    for file in fs::read_dir("experiments")? {
        if let Some(name) = file?.file_name().to_string_lossy().strip_suffix(".yml") {
            let text = format!(r#"include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/experiments/{name}.yml"))"#);
            entries.push(format!("({name:?}, {text}),"));
        }
    }
    entries.sort();
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    fs::write(Path::new(&out).join("library.rs"), format!("&[{}]", entries.concat()))
}
