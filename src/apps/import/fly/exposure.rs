//! Whether an HTTP service was public at Fly. An app's addresses are not in its file, so there are only signs. Pure.

use super::super::{Node, Plan};

/// Keeps the app private if its file is written for Flycast, and otherwise says that it becomes public.
pub(super) fn write(top: &Node<'_>, service: &Node<'_>, plan: &mut Plan) {
    match sign_of_flycast(top, service) {
        Some(sign) => plan.keep_private(service, sign),
        None => service
            .remark("the app is public here; if `fly ips list` shows no public address, set `exposure: internal`"),
    }
}

/// Flycast, the private address of an app, serves only plain HTTP.
fn sign_of_flycast(top: &Node<'_>, service: &Node<'_>) -> Option<&'static str> {
    let ports = Vec::from_iter(top.get("services").items().iter().flat_map(|one| one.get("ports").items()));
    let file = top.peek();
    let own_host = file["app"].as_str().map(|app| format!("//{app}.flycast"));
    if ports.iter().chain([service]).any(|section| section.peek()["force_https"] == true) {
        None
    } else if own_host.is_some_and(|host| file["env"].to_string().contains(&host)) {
        Some("a variable refers to its private Flycast address")
    } else if service.key() == "http_service" {
        (service.peek()["force_https"] == false).then_some("`force_https` is off, as for a private Flycast address")
    } else {
        let has_tls = ports.iter().any(|port| has_handler(port, "tls"));
        (!has_tls).then_some("it serves no HTTPS, as with a private Flycast address")
    }
}

pub(super) fn has_handler(port: &Node<'_>, name: &str) -> bool {
    port.peek()["handlers"].as_array().into_iter().flatten().any(|handler| handler.as_str() == Some(name))
}
