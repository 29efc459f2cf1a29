//! `ports` and `expose` → the port that a service listens on. Pure.

use super::super::{Node, amounts, words};
use super::interpolation::Dotenv;
use super::service::Service;

/// Of several ports, one of these is that for requests.
const USUAL: [u16; 6] = [80, 8080, 3000, 8000, 5000, 4000];
/// SSH, TLS and debuggers answer no plain request.
const OTHER: [u16; 9] = [22, 443, 1234, 2222, 2345, 5005, 5678, 8443, 9229];
const ONE_PORT: &str = "a process has one port, and the edge serves only HTTP";

/// The port in the container, unless it is a range or for UDP.
fn target(from: &Node<'_>, dotenv: &Dotenv) -> Option<u16> {
    let expanded = |node: &Node<'_>| Some(dotenv.expand(&node.text()?).template);
    if from.peek().is_object() {
        return amounts::port(&expanded(&from.get("target"))?)
            .filter(|_| from.get("protocol").text().is_none_or(|name| name.eq_ignore_ascii_case("tcp")));
    }
    amounts::port(expanded(from)?.rsplit(':').next()?.trim_end_matches("/tcp"))
}

fn listed<'a>(service: &Service<'a>, dotenv: &Dotenv) -> Vec<(Node<'a>, Option<u16>)> {
    let all = [service.keys.get("ports").items(), service.keys.get("expose").items()].concat();
    all.into_iter().map(|from| (from.clone(), target(&from, dotenv))).collect()
}

/// Whether it has a port that may be for requests.
pub(super) fn serves(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    listed(service, dotenv).iter().any(|(_, port)| port.is_some_and(|port| !OTHER.contains(&port)))
}

/// Whether its command or a label has a port.
pub(super) fn is_implied(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    let command = service.keys.get("command").last();
    let written = command.and_then(|from| from.words().or_else(|| from.text().map(|line| vec![line])));
    label(service, dotenv).or_else(|| words::port(&written?)).is_some()
}

fn label(service: &Service<'_>, dotenv: &Dotenv) -> Option<u16> {
    let labels = service.keys.get("labels").pairs();
    let (.., value) = labels.into_iter().find(|(name, ..)| name.ends_with("loadbalancer.server.port"))?;
    amounts::port(&dotenv.expand(&value?).template)
}

/// Its port, and where it is listed. The others are named. Behind a proxy a service may list none, and then its
/// variable, its command or a label of Traefik tells.
pub(super) fn read<'a>(
    service: &Service<'a>,
    command: &[String],
    is_web: bool,
    dotenv: &Dotenv,
) -> Option<(Option<Node<'a>>, u16)> {
    let hint = label(service, dotenv)
        .or_else(|| words::port(command))
        .or_else(|| service.environment.find(&["PORT"]).and_then(amounts::port));
    let all = listed(service, dotenv);
    let known = all.iter().filter_map(|(from, port)| Some((Some(from.clone()), (*port)?)));
    let best = known.min_by_key(|(_, port)| (Some(*port) != hint, OTHER.contains(port), !USUAL.contains(port)));
    let found = match (best, hint.filter(|_| is_web)) {
        (Some((_, port)), Some(hint)) if OTHER.contains(&port) && port != hint => Some((None, hint)),
        (None, Some(hint)) => Some((None, hint)),
        (best, _) => best.filter(|(_, port)| is_web || !OTHER.contains(port)),
    };
    for (from, port) in &all {
        match port {
            Some(port) if found.as_ref().is_some_and(|(_, own)| own == port) => {
                for key in ["published", "host_ip", "mode", "name", "app_protocol"] {
                    from.get(key).needless("the edge serves the ports 80 and 443");
                }
                from.take();
            }
            _ if from.peek().to_string().contains('$') && port.is_none() => {
                from.leave("it has a variable that .env does not set; write the process's `port` yourself");
            }
            _ => from.leave(ONE_PORT),
        }
    }
    found
}
