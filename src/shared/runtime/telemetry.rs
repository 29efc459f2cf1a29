//! Logs: `tracing`, one line per event; to standard error unless a command has its own place for
//! them.
//!
//! In: a filter and a format. Out: log lines. IO: writes them.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

/// How log lines are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line, for collectors.
    Json,
}

/// Starts logging to `writer`, a line in one write. `filter` is a `tracing` directive list, for example
/// `info,kube=debug`; a malformed directive is left out.
pub fn start<W>(filter: &str, format: LogFormat, writer: W)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let filter = EnvFilter::builder().parse_lossy(with_members(filter));
    // A failure to write standard error cannot be reported there.
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        .with_target(false)
        .log_internal_errors(false);
    // A second start, in tests, keeps the first subscriber.
    let _ = match format {
        LogFormat::Text => builder.with_ansi(false).try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
}

/// Adds a directive for each member that a directive names by the path that it is exported under:
/// `bko_a::b` for the member `bko_a_b`, and `bko_engine` or `bko_engine::runtime` for this one.
fn with_members(filter: &str) -> String {
    let member = |directive: &str| match directive.strip_prefix("bko_engine") {
        Some(rest) => Some(format!("bko_runtime{}", rest.strip_prefix("::runtime").unwrap_or(rest))),
        None => directive.starts_with("bko_").then(|| directive.replacen("::", "_", 1)),
    };
    let added = filter.split(',').filter_map(member);
    added.chain([filter.to_owned()]).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_directive_reaches_a_member_by_its_exported_path() {
        for (given, added) in [
            ("info,bko_a::b::c=debug", "bko_a_b::c=debug,"),
            ("bko_engine::runtime::lease=trace", "bko_runtime::lease=trace,"),
            ("bko_engine=off", "bko_runtime=off,"),
            ("warn,kube::client=debug", ""),
        ] {
            assert_eq!(super::with_members(given), format!("{added}{given}"));
        }
    }
}
