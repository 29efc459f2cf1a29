//! The labels that no reader has claimed. Only a program that watches Docker gives a label an effect. Pure.

use super::super::super::route::Route;
use super::{Context, Verdict};

/// The starts of the labels with which other programs run a service's jobs or publish it, and what replaces them.
const WITH_EFFECT: [(&str, &str); 2] = [
    ("ofelia. chadburn. deck-chores. swarm.cronjob.", "this job does not run; add a process with a `schedule`"),
    (
        "tsdproxy. tsbridge. pangolin. newt. dockflare. cloudflare.tunnel. swag easyhaproxy. com.df.",
        "the proxy that reads this label does not exist here; publish the port under `sites`",
    ),
];

/// Whether Traefik or Caddy reads this item of an attribute.
pub(in crate::import::compose::stack) fn is_for_proxy(attribute: &str, name: &str) -> bool {
    let first = name.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let program = first.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '_');
    attribute.ends_with("labels") && ["traefik", "caddy"].contains(&program)
}

/// The readers of HTTP routes name their losses at the service, so a proxy's label comes here only if there are none.
pub(super) fn judge(attribute: &str, name: &str, context: &Context<'_, '_, '_>) -> Verdict {
    let name = name.to_ascii_lowercase();
    if name.starts_with("traefik.tcp.") || name.starts_with("traefik.udp.") {
        return Verdict::Lost("this route is not for HTTP; add its port to `publicPorts`".into());
    }
    if is_for_proxy(attribute, &name) {
        let is_routed = context.service.proxied.routes.iter().any(Route::is_open);
        return if is_routed {
            Verdict::Carried
        } else {
            Verdict::Harmless("no route to this service needs this label")
        };
    }
    match WITH_EFFECT.iter().find(|(starts, _)| starts.split(' ').any(|start| name.starts_with(start))) {
        Some((_, advice)) => Verdict::Lost((*advice).to_owned()),
        None => Verdict::Harmless("this label only describes the container, or instructs a tool for Docker"),
    }
}
