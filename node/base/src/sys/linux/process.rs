//! Lists processes from `/proc`.

/// The ids of all processes.
pub(crate) fn process_ids() -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The group of a process that has not exited, from `pid (name) state parent group …`.
pub(crate) fn group_of(pid: u32) -> Option<i32> {
    let stat = std::fs::read(format!("/proc/{pid}/stat")).ok()?;
    let after_name = stat.rsplit(|byte| *byte == b')').next()?;
    let mut fields = str::from_utf8(after_name).ok()?.split_whitespace();
    fields.next().filter(|state| *state != "Z")?;
    fields.nth(1)?.parse().ok()
}
