//! A library that shifts a program's wall clock. libfaketime would leave files in `/dev/shm` when a node is killed.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools;

/// The shift lasts while this file exists.
pub(super) const SOURCE_FILE: &str = "clock.c";

const SOURCE: &str = r#"#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
  static int (*real)(clockid_t, struct timespec *);
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
  int result = real(clock, time);
  if (clock == CLOCK_REALTIME && !access(SOURCE, F_OK)) time->tv_sec += DAYS * 86400L;
  return result;
}"#;

/// Builds it in `folder`, and returns the file for `LD_PRELOAD`.
pub(crate) fn build(folder: &Path, days: i64) -> PathBuf {
    let [source, library] = [SOURCE_FILE, &format!("clock{days}.so")].map(|name| folder.join(name));
    std::fs::write(&source, SOURCE).expect("write the source");
    let mut compiler = Command::new("cc");
    compiler.arg(format!("-DSOURCE=\"{}\"", source.display()));
    compiler.args(["-shared", "-fPIC", &format!("-DDAYS={days}"), "-o"]).args([&library, &source]).arg("-ldl");
    tools::run(&mut compiler);
    library
}
