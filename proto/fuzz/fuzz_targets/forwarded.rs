//! Client addresses in the headers of proxies.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::forwarded::parse_hop;

fuzz_target!(|text: &str| {
    if let Some(address) = parse_hop(text) {
        assert_eq!(parse_hop(&address.to_string()), Some(address));
    }
});
