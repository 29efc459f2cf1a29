//! An early hint for a new instance that runs, but does not listen on the port that the platform checks.
//!
//! The rollout keeps waiting until its deadline, because the app may only be slow to start.

use bko_base::printable;

use super::container;
use super::finding::Finding;
use crate::api::{ProbeResult, Release};
use crate::reconcile::context::{Pass, Step};
use crate::reconcile::masking;

/// Seconds for which an instance must have run before a closed port gets a hint.
const HINT_DELAY: i64 = 30;
const LOG_LINES: i64 = 50;
const LONGEST_QUOTE: usize = 200;
/// Words with which servers announce their address.
const ANNOUNCEMENTS: [&str; 6] = ["listen", "running", "serving", "started", "bound", "local:"];
/// The addresses that a server binds to. A line with any other host is more likely about a database or an API.
const OWN_HOSTS: [&str; 8] = ["0.0.0.0", "127.0.0.1", "localhost", "[::]", "[::1]", "::", "*", ""];

/// The hint for a rollout that waits for `finding`, once that is a port that has stayed closed for half a minute.
pub(super) fn hint(pass: &Pass<'_>, release: &Release, finding: &Finding<'_>) -> Step<Option<String>> {
    let (Some(pod), Some(usual)) = (finding.pod, &finding.hint) else { return Ok(None) };
    let closed = finding.problem.subject.as_ref().filter(|subject| subject.probe == Some(ProbeResult::ClosedPort));
    let Some(name) = closed.and_then(|subject| subject.process.as_deref()) else { return Ok(None) };
    let running = container::status(pod).and_then(|status| status.state.as_ref()?.running.as_ref());
    let running_for = pass.age(running.and_then(|running| running.started_at.as_ref()));
    let expected = container::spec(pod).and_then(|spec| spec.ports.as_ref()?.first()).map(|port| port.container_port);
    let Some(expected) = expected.filter(|_| running_for >= HINT_DELAY) else {
        return Ok(None);
    };
    let log = masking::clean(pass, release, pass.log(pod, LOG_LINES)?).unwrap_or_default();
    Ok(Some(explain(name, expected, &log, usual)))
}

/// `usual` is the hint for a closed port about which the log says nothing.
fn explain(name: &str, expected: i32, log: &str, usual: &str) -> String {
    let announced = Vec::from_iter(log.lines().filter_map(|line| Some((announced_port(line)?, line))));
    // An app may also announce a port for metrics or a debugger, so a line about the expected port counts first.
    let found = announced.iter().rfind(|(port, _)| *port == expected).or(announced.last());
    let closed = format!("{name} does not accept connections on port {expected}");
    match found.map(|(port, line)| (*port, printable::line(line, LONGEST_QUOTE))) {
        Some((port, line)) if port != expected => format!(
            "{closed}, and its log names port {port}: \"{line}\". Make the app listen on the port in $PORT, or set \
             processes.{name}.port to {port} in shpyrd.yaml, and deploy again"
        ),
        Some((_, line)) => format!("{closed}, although its log shows \"{line}\": {usual}"),
        None => format!("{closed} after {HINT_DELAY} seconds: {usual}"),
    }
}

/// The port in a line such as `Running on http://0.0.0.0:8000` or `Listening on port 3000`.
fn announced_port(line: &str) -> Option<i32> {
    let line = line.to_lowercase();
    if !ANNOUNCEMENTS.iter().any(|word| line.contains(word)) {
        return None;
    }
    let number = |text: &str| {
        let digits = text.split(|letter: char| !letter.is_ascii_digit()).next()?;
        digits.parse::<u16>().ok().filter(|port| *port > 0).map(i32::from)
    };
    let words = Vec::from_iter(line.split([' ', '\t', '"', '\'', '=', ',', '(', ')']).filter(|word| !word.is_empty()));
    let in_address = words.iter().find_map(|word| {
        let (host, port) = word.rsplit("//").next()?.rsplit_once(':')?;
        number(port).filter(|_| OWN_HOSTS.contains(&host))
    });
    let after_word = |pair: &[&str]| number(pair[1]).filter(|_| pair[0].trim_end_matches(':') == "port");
    in_address.or_else(|| words.windows(2).find_map(after_word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_read_from_the_lines_of_common_servers_and_not_from_times_or_other_hosts() {
        for (line, want) in [
            ("INFO:     Uvicorn running on http://0.0.0.0:8000 (Press CTRL+C to quit)", Some(8000)),
            ("[2026-01-01 12:34:56 +0000] [1] [INFO] Listening at: http://127.0.0.1:5000 (1)", Some(5000)),
            ("* Listening on tcp://[::]:3000", Some(3000)),
            ("Example app listening on port 3001", Some(3001)),
            ("2026/01/01 12:34:56 listening on :9000", Some(9000)),
            ("Tomcat started on port 8081 (http) with context path '/'", Some(8081)),
            ("12:34:56 started in 80 ms", None),
            ("running migrations on postgres://db:5432/shop", None),
            ("cannot connect to 127.0.0.1:5432", None),
            ("listening on port 99999", None),
        ] {
            assert_eq!(announced_port(line), want, "{line}");
        }
    }

    #[test]
    fn another_port_is_proposed_only_if_the_log_does_not_name_the_expected_one() {
        let hint = |log| explain("web", 8080, log, "USUAL");
        let other = hint("starting\nRunning on http://0.0.0.0:8000\nready");
        assert!(other.contains("\"Running on http://0.0.0.0:8000\"") && other.contains("processes.web.port to 8000"));
        let loopback = hint("Listening on 127.0.0.1:8080\nMetrics listening on :9090");
        assert!(loopback.ends_with("\"Listening on 127.0.0.1:8080\": USUAL"), "{loopback}");
        assert_eq!(hint("starting"), "web does not accept connections on port 8080 after 30 seconds: USUAL");
    }
}
