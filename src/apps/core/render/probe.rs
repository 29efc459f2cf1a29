//! What makes a health check look like a request from the edge.

use k8s_openapi::api::core::v1::HTTPHeader;

/// Apps that open a health path only to some networks open it to this address.
const CLIENT: &str = "127.0.0.1";

/// `host` may end with a port.
pub(super) fn headers(host: &str) -> Vec<HTTPHeader> {
    let port = host.split_once(':').map_or("443", |(_, port)| port);
    let all = [
        ("Host", host),
        ("X-Forwarded-For", CLIENT),
        ("X-Forwarded-Host", host),
        ("X-Forwarded-Port", port),
        ("X-Forwarded-Proto", "https"),
        ("X-Real-Ip", CLIENT),
    ];
    all.map(|(name, value)| HTTPHeader { name: name.into(), value: value.into() }).into()
}
