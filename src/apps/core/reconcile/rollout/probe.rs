//! What a health check saw, from the kubelet's Event, and what to do about it.

use std::fmt::{self, Display, Formatter};

use bko_base::printable;
use k8s_openapi::api::core::v1::{Container, HTTPGetAction};

use super::hints;

const LONGEST_OUTPUT: usize = 300;
/// What frameworks answer to a host that they do not know.
const HOST_REFUSALS: [&str; 3] = ["400", "403", "421"];

/// The last result of a health check that has not passed.
pub(super) enum Seen {
    /// The check with this description has no result yet.
    Pending(String),
    ClosedPort(i32),
    Timeout {
        request: String,
        seconds: i32,
    },
    /// Any other failure, as a sentence.
    Failure(String),
}

impl Seen {
    /// What a rollout waits for, if many good starts have this result too.
    pub(super) fn awaited(&self) -> Option<String> {
        match self {
            Self::Pending(check) => Some(check.clone()),
            Self::ClosedPort(port) => Some(format!("it to listen on port {port}")),
            // A server such as gunicorn listens before its workers have started.
            Self::Timeout { request, seconds } => Some(format!("{request} to respond within {seconds} s")),
            Self::Failure(_) => None,
        }
    }
}

impl Display for Seen {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending(check) => write!(f, "{check} has not passed"),
            Self::ClosedPort(port) => write!(f, "nothing listens on port {port}"),
            Self::Timeout { request, seconds } => write!(f, "{request} gave no answer within {seconds} s"),
            Self::Failure(sentence) => f.write_str(sentence),
        }
    }
}

/// What the check saw, and a hint. `said` is the message of the last Event `Unhealthy`, and `has_grace` whether the process
/// has a `gracePeriod`.
pub(super) fn explain(
    name: &str,
    container: Option<&Container>,
    has_grace: bool,
    said: Option<&str>,
    quote: &dyn Fn(&str) -> String,
) -> (Seen, String) {
    let is_readiness = said.is_some_and(|said| said.starts_with("Readiness"));
    let probe = container.and_then(|one| {
        let (startup, readiness) = (one.startup_probe.as_ref(), one.readiness_probe.as_ref());
        if is_readiness { readiness.or(startup) } else { startup.or(readiness) }
    });
    let port = container.and_then(|one| one.ports.as_ref()?.first()).map_or(0, |port| port.container_port);
    let timeout = probe.and_then(|probe| probe.timeout_seconds).unwrap_or(1);
    let key = |key: &str| format!("processes.{name}.{key}");
    let grace = key("healthCheck.gracePeriod");
    let slow = if has_grace {
        format!("if the app only starts slowly, raise {grace}, which must be shorter than rollout.deadline")
    } else {
        format!("if the app only starts slowly, allow more time with rollout.deadline and {grace}")
    };
    // `Startup probe failed: …`, or `Startup probe errored …: …`.
    let seen = said.and_then(|said| Some(said.split_once(" probe ")?.1.split_once(':')?.1.trim()));
    let quoted = |seen: &str| printable::line(&quote(seen), LONGEST_OUTPUT);

    if probe.is_some_and(|probe| probe.exec.is_some()) {
        let command = key("healthCheck.command");
        let mend = format!("fix {command} in shpyrd.yaml, or the image's HEALTHCHECK");
        let install = match port {
            0 => format!("add the program to the image, or {mend}"),
            _ => format!("check by {} instead, add the program to the image, or {mend}", key("healthCheck.path")),
        };
        if let Some(why) = seen.and_then(of_runtime).map(quoted) {
            let why = hints::of_start_error(&why, name).map_or(why, |(why, _)| why);
            return (Seen::Failure(format!("the health check cannot run: {why}")), install);
        }
        // As dash, bash and the launcher of buildpacks say it.
        let is_not_found = |seen: &str| seen.ends_with(": not found") || seen.ends_with(": command not found");
        let is_missing = seen.is_some_and(|seen| is_not_found(seen) || seen.contains(hints::LAUNCH_FAILED));
        let seen = match seen.map(quoted).filter(|output| !output.is_empty()) {
            Some(output) => Seen::Failure(format!("the health check command failed: {output}")),
            None if seen.is_none() => Seen::Pending("the health check command".into()),
            None => Seen::Failure("the health check command failed without output".into()),
        };
        return (seen, if is_missing { install } else { format!("{mend}; {slow}") });
    }
    let get = probe.and_then(|probe| probe.http_get.as_ref());
    let path = get.map(path_of);
    let asked = path.map_or_else(|| format!("port {port}"), |path| format!("GET {path}"));
    let (path_key, host_key) = (key("healthCheck.path"), key("healthCheck.host"));
    let answer_200 = format!("make {asked} respond with 200, or set another path as {path_key} in shpyrd.yaml");
    let host_hint = get.and_then(host).map_or_else(
        || format!("if the app requires its own host name or HTTPS, set that host as {host_key}"),
        |host| format!("if the app rejects the host {host}, allow that host or set another as {host_key}"),
    );
    if let Some((target, why)) = seen.zip(path).and_then(|(seen, path)| followed(seen, port, path)) {
        let target = quoted(without_query(target));
        let seen = if is_endless(why) {
            format!("{asked} redirects in a loop, last to {target}")
        } else if is_timeout(why) {
            format!("{asked} redirects to {target}, which gave no answer within {timeout} s")
        } else {
            format!("{asked} redirects to {target}, which failed: {}", quoted(why))
        };
        let hint = if get.and_then(host).is_some() { answer_200 } else { format!("{host_hint}; or {answer_200}") };
        return (Seen::Failure(seen), hint);
    }
    if let Some((_, code)) = seen.and_then(|seen| seen.split_once("statuscode: ")) {
        let code: String = code.chars().take_while(char::is_ascii_digit).collect();
        let other = if HOST_REFUSALS.contains(&code.as_str()) { host_hint } else { slow };
        return (Seen::Failure(format!("{asked} answered {code}")), format!("{answer_200}; {other}"));
    }
    // The kubelet names the address that it has asked, and that is in brackets where pods have IPv6.
    let is_ipv6 = seen.is_some_and(|seen| seen.contains("tcp ["));
    let address = if is_ipv6 { "::, not on 0.0.0.0 or ::1" } else { "0.0.0.0, not on 127.0.0.1" };
    let other_port = format!("set your port as {} in shpyrd.yaml", key("port"));
    let listen = format!("listen on {address}, and on the port in $PORT, or {other_port}; {slow}");
    match seen {
        None if probe.is_none() => {
            (Seen::Failure("the instance is running, but its node does not report it as ready".into()), slow)
        }
        None => (Seen::Pending(format!("the health check of {asked}")), listen),
        Some(seen) if seen.contains("connection refused") => (Seen::ClosedPort(port), listen),
        Some(seen) if is_timeout(seen) => (
            Seen::Timeout { request: asked, seconds: timeout },
            format!("make the app respond sooner, or raise {} in shpyrd.yaml; {slow}", key("healthCheck.timeout")),
        ),
        Some(seen) => {
            // Go puts the URL first, with the address of this one pod.
            let why = quoted(seen.split_once("\": ").map_or(seen, |(_, why)| why));
            (
                Seen::Failure(format!("{asked} failed: {why}")),
                format!("make the app serve plain HTTP on port {port}; {slow}"),
            )
        }
    }
}

/// Why the runtime could not start a check's command, without the id that each attempt has.
fn of_runtime(said: &str) -> Option<&str> {
    Some(said.split_once("failed to start exec \"")?.1.split_once("\": ")?.1)
}

/// Whether the image lacks the program of a check. One that is named by its path may yet be written by the app.
pub(super) fn lacks_program(said: &str) -> bool {
    of_runtime(said).is_some_and(|why| why.contains("not found in $PATH") && !why.contains("`/"))
}

fn path_of(get: &HTTPGetAction) -> &str {
    get.path.as_deref().unwrap_or("/")
}

fn host(get: &HTTPGetAction) -> Option<&str> {
    get.http_headers.iter().flatten().find(|header| header.name == "Host").map(|header| header.value.as_str())
}

fn is_timeout(why: &str) -> bool {
    ["deadline exceeded", "i/o timeout", "Client.Timeout", "handshake timeout"].iter().any(|words| why.contains(words))
}

fn is_endless(why: &str) -> bool {
    why.starts_with("stopped after")
}

/// A query may hold a token.
fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or(url)
}

/// Where a redirect has led the kubelet, and what went wrong there. Its error is `Get "URL": why`, with the URL that it
/// has asked last.
fn followed<'a>(seen: &'a str, port: i32, path: &str) -> Option<(&'a str, &'a str)> {
    let (url, why) = seen.strip_prefix("Get \"")?.split_once("\": ")?;
    let here = url.strip_prefix("http://").and_then(|rest| Some(rest.split_at(rest.find('/')?)));
    let Some((_, target)) = here.filter(|(address, _)| address.ends_with(&format!(":{port}"))) else {
        return Some((url, why));
    };
    // Go escapes a path in its own way, so one with an escape cannot be compared.
    let is_other = !target.contains('%') && without_query(target) != without_query(path);
    (is_other || is_endless(why)).then_some((target, why))
}

/// The path of a check that looks like a visitor's request.
pub(super) fn visited_path(container: &Container) -> Option<&str> {
    container.startup_probe.as_ref()?.http_get.as_ref().filter(|get| host(get).is_some()).map(path_of)
}

/// For a redirect that the kubelet does not follow and counts as a pass. `said` is the message of its Event
/// `ProbeWarning`, which has the answer's body and none of its headers.
pub(super) fn explain_pass(path: &str, said: &str, quote: &dyn Fn(&str) -> String) -> String {
    let said = quote(said);
    let rest = ["href=\"", "Redirecting to "].iter().find_map(|before| Some(said.split_once(before)?.1));
    let url = rest.and_then(|rest| rest.split(['"', '<', ' ', '\n']).next()).filter(|url| url.starts_with("http"));
    let target = url.map_or_else(|| "a full URL".into(), |url| printable::line(without_query(url), LONGEST_OUTPUT));
    let redirect = format!("GET {path} passes only as a redirect to {target}");
    format!("{redirect}, which is not followed; an app that forces HTTPS must trust X-Forwarded-Proto")
}
