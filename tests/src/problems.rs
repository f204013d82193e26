//! Reads a node's list of problems, and waits for entries to start and end.

use std::cell::RefCell;
use std::fmt;
use std::net::SocketAddr;

use serde_json::Value;

use crate::{http, wait};

/// Retention takes longest to notice a change.
const SECONDS: u64 = 60;

/// The entries of the list, if the node responds.
pub fn list(api: SocketAddr) -> Option<Vec<Value>> {
    let answer = http::get(api, "/cluster/problems").ok().filter(|answer| answer.status == 200)?;
    answer.json()["items"].as_array().cloned()
}

/// Waits until `pick` finds something in the list. A failure shows the last list.
pub fn wait_list<T>(api: SocketAddr, what: &str, pick: impl Fn(&[Value]) -> Option<T>) -> T {
    let last = RefCell::new(Value::Null);
    let what = fmt::from_fn(|f| write!(f, "{what}; the list was {:#}", last.borrow()));
    wait::until(what, SECONDS, || {
        let items = list(api)?;
        last.replace(items.clone().into());
        pick(&items)
    })
}

/// Waits for an entry with this code whose JSON has all these words, and returns it.
pub fn wait_start(api: SocketAddr, code: &str, words: &[&str]) -> Value {
    let matches = |item: &&Value| item["code"] == code && words.iter().all(|word| item.to_string().contains(word));
    wait_list(api, &format!("the problem {code} with {words:?}"), |items| items.iter().find(matches).cloned())
}

/// Waits until no entry has this code, and no node's problems are unknown.
pub fn wait_end(api: SocketAddr, code: &str) {
    let is_over = |items: &[Value]| items.iter().all(|item| item["code"] != code && item["code"] != "nodeSilent");
    wait_list(api, &format!("the end of the problem {code}"), |items| is_over(items).then_some(()));
}

/// Waits until the list has exactly these codes, in its order.
pub fn wait_codes(api: SocketAddr, codes: &[&str]) {
    let has_codes = |items: &[Value]| items.iter().map(|item| &item["code"]).eq(codes);
    wait_list(api, &format!("exactly the problems {codes:?}"), |items| has_codes(items).then_some(()));
}
