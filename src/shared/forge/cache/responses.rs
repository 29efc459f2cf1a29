//! Stores responses that have an ETag, and drops the least recently used ones when it is full. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderValue};

use super::Key;

const MAX_BYTES: usize = 16 << 20;
/// One response must not push out all others.
const MAX_ENTRY_BYTES: usize = MAX_BYTES / 4;
/// An estimate of what an entry needs beside its text. It also bounds the number of entries.
const ENTRY_OVERHEAD_BYTES: usize = 2048;
const STORED_HEADERS: [&str; 3] = ["etag", "link", "x-total-count"];

#[derive(Clone, Default)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Arc<[u8]>,
    /// Whether the body is a stored one that the forge has confirmed.
    pub(crate) is_cached: bool,
}

impl Response {
    pub(super) fn etag(&self) -> Option<String> {
        self.headers.get("etag")?.to_str().ok().map(str::to_owned)
    }

    /// Turns a 304 into the stored response, with the headers that the 304 updates.
    pub(super) fn or_stored(self, stored: Option<Self>) -> Self {
        let Some(mut stored) = stored.filter(|_| self.status == StatusCode::NOT_MODIFIED) else { return self };
        stored.headers.extend(self.headers);
        stored
    }
}

#[derive(Default)]
pub(super) struct Responses {
    entries: BTreeMap<Key, Entry>,
    bytes: usize,
    uses: u64,
}

struct Entry {
    response: Response,
    bytes: usize,
    last_use: u64,
}

impl Responses {
    pub(super) fn get(&self, key: &Key) -> Option<Response> {
        self.entries.get(key).map(|entry| entry.response.clone())
    }

    /// Replaces the key's entry. A response that cannot be stored only removes it.
    pub(super) fn put(&mut self, key: Key, response: &Response) {
        self.remove(&key);
        let headers = stored_headers(&response.headers);
        let header_bytes: usize = headers.values().map(HeaderValue::len).sum();
        let bytes = ENTRY_OVERHEAD_BYTES + header_bytes + response.body.len();
        if response.status != StatusCode::OK || response.etag().is_none() || bytes > MAX_ENTRY_BYTES {
            return;
        }
        while self.bytes + bytes > MAX_BYTES {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.last_use);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else { break };
            self.remove(&oldest);
        }
        self.bytes += bytes;
        self.uses += 1;
        let response = Response { status: response.status, headers, body: response.body.clone(), is_cached: true };
        self.entries.insert(key, Entry { response, bytes, last_use: self.uses });
    }

    fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.entries.remove(key) {
            self.bytes -= entry.bytes;
        }
    }
}

/// Copies the values, because a clone would keep the connection's whole read buffer alive.
fn stored_headers(all: &HeaderMap) -> HeaderMap {
    let mut stored = HeaderMap::new();
    for name in STORED_HEADERS {
        for value in all.get_all(name).iter().filter_map(|value| HeaderValue::from_bytes(value.as_bytes()).ok()) {
            stored.append(name, value);
        }
    }
    stored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_store_drops_the_least_recently_used_response() {
        let mut responses = Responses::default();
        for (url, mebibytes) in [("a", 3), ("b", 3), ("c", 3), ("d", 3), ("e", 3), ("a", 3), ("f", 3), ("huge", 5)] {
            let mut response = Response { body: vec![0_u8; mebibytes << 20].into(), ..Response::default() };
            response.headers.insert("etag", HeaderValue::from_static("\"1\""));
            responses.put(Key::new("token", url), &response);
        }
        let is_stored = ["a", "b", "c", "f", "huge"].map(|url| responses.get(&Key::new("token", url)).is_some());
        assert_eq!(is_stored, [true, false, true, true, false]);
    }
}
