//! Decodes lists of Kubernetes objects. One invalid object fails its whole list, so that none is taken for absent.
//!
//! In: objects as JSON. Out: typed objects. IO: none.

use bko_base::json;
use serde::de::DeserializeOwned;
use serde_json::{Error, Value};

/// The objects in the API server's answer to a list request.
pub fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

/// Decodes each object.
pub fn decode_all<T: DeserializeOwned>(objects: &[Value]) -> Result<Vec<T>, Error> {
    objects.iter().map(json::from_value).collect()
}
