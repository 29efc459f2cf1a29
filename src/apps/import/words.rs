//! Commands as Docker takes them → the keys of a process. Pure.

use bko_apps_core::validate::{RELEASE, WEB};
use bko_base::shell;

use super::secret::is_secret;
use super::{Node, Plan, amounts};

const OPERATORS: [&str; 4] = ["&&", "||", "|", ";"];

/// The name of a process type that is neither `web` nor `release`, whatever it was called.
pub(super) fn other_type(plan: &mut Plan, from: &Node<'_>, name: &str) -> String {
    if ![WEB, RELEASE, "run"].iter().any(|kept| kept.eq_ignore_ascii_case(name)) {
        return plan.separate_process(from, name);
    }
    let name = format!("{}-2", name.to_ascii_lowercase());
    from.remark(&format!("runs as {name}, since its name is reserved here"));
    plan.separate_process(from, &name)
}

/// The words of a line that no shell reads.
pub(super) fn split(from: &Node<'_>, line: &str) -> Option<Vec<String>> {
    // The library would take `#` for the start of a comment.
    let Some(words) = shlex::split(&line.replace('#', "\0")) else {
        from.leave("a quote is never closed");
        return None;
    };
    if words.iter().any(|word| OPERATORS.contains(&word.as_str())) {
        from.remark("this has several commands, so it runs in a shell here");
        return Some(in_shell(line));
    }
    Some(words.iter().map(|word| word.replace('\0', "#")).collect())
}

pub(super) fn in_shell(line: &str) -> Vec<String> {
    vec!["sh".into(), "-c".into(), line.trim().into()]
}

/// A list from which Kubernetes replaces nothing.
pub(super) fn literal(words: &[String]) -> Vec<String> {
    words.iter().map(|word| word.replace("$$", "$$$$").replace("$(", "$$(")).collect()
}

/// Carries over what replaces the image's `CMD`, and tells whether it did.
pub(super) fn command(plan: &mut Plan, from: &Node<'_>, process: &str, words: &[String]) -> bool {
    if words.is_empty() || !is_public(from, words) {
        return false;
    }
    if words.iter().any(|word| word.contains('\u{a0}')) {
        from.remark("this contains a no-break space, which does not separate words");
    }
    // Any other line would reach the image's entrypoint wrapped in a shell.
    let is_plain = |word: &String| !word.contains(['$', '`', '\\', '\n', '\'']);
    match words {
        [program, flag, line] if ["sh", "/bin/sh"].contains(&program.as_str()) && flag == "-c" => {
            plan.set(from, &["processes", process, "command"], line.trim());
        }
        [first, ..] if words.iter().all(is_plain) && !first.starts_with('-') && !first.contains('=') => {
            plan.set(from, &["processes", process, "command"], shell::command_line(words));
        }
        _ => plan.set(from, &["processes", process, "args"], literal(words)),
    }
    true
}

/// The same for what replaces its `ENTRYPOINT` too.
pub(super) fn entrypoint(plan: &mut Plan, from: &Node<'_>, process: &str, words: &[String]) -> bool {
    if words.is_empty() || !is_public(from, words) {
        return false;
    }
    let mut words = literal(words);
    // `/bin/sh -c LINE` is how a line is stored, and a line goes through the entrypoint.
    if words[0] == "/bin/sh" {
        words[0] = "sh".into();
    }
    plan.set(from, &["processes", process, "command"], words);
    true
}

/// Whether a command has `--password WORD` or `TOKEN=WORD` in it.
pub(super) fn has_secret(words: &[String]) -> bool {
    let parts = parts(words);
    let flags = parts.windows(2).filter(|pair| pair[0].starts_with("--") && !pair[0].contains('='));
    let mut pairs = flags.map(|pair| (pair[0], pair[1])).chain(parts.iter().filter_map(|part| part.split_once('=')));
    pairs.any(|(name, value)| {
        let is_literal = !value.contains('$') && !value.starts_with(['/', '.', '-']) && value.parse::<u16>().is_err();
        is_literal && is_secret(&name.replace('-', "_"), value.trim_matches(['"', '\'']))
    })
}

/// Names a command that has a secret in it.
pub(super) fn is_public(from: &Node<'_>, words: &[String]) -> bool {
    let has_secret = has_secret(words);
    if has_secret {
        from.leave(
            "this seems to contain a secret; store the secret in a config var, and refer to it by name in the command",
        );
    }
    !has_secret
}

/// The port in `--port 3000`, `-p 3000` or `0.0.0.0:3000`.
pub(super) fn port(words: &[String]) -> Option<u16> {
    // The commands before the last one only prepare.
    let parts = parts(words);
    let last = parts.rsplit(|part| OPERATORS.contains(part) || *part == "--").next()?;
    let flags = last.windows(2).filter(|pair| ["--port", "-p"].contains(&pair[0])).map(|pair| pair[1]);
    let addresses = last.iter().filter_map(|part| {
        let address = part.trim_matches(['"', '\'']).rsplit(['=', '/']).next()?;
        let hosts = ["0.0.0.0:", "[::]:", "0:", ":"];
        part.strip_prefix("--port=").or(hosts.iter().find_map(|host| address.strip_prefix(host)))
    });
    addresses.chain(flags).find_map(amounts::port)
}

fn parts(words: &[String]) -> Vec<&str> {
    words.iter().flat_map(|word| word.split_whitespace()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_that_of_the_last_command() {
        for (line, want) in [
            ("gunicorn app --bind=0.0.0.0:8000", Some(8000)),
            ("pg_isready -p 5432 && rails s -p 3000", Some(3000)),
            ("wait-for db:5432 -p 5432 -- serve", None),
            ("uvicorn app:api --port $PORT", None),
            ("puma -b tcp://0.0.0.0:9292", Some(9292)),
        ] {
            assert_eq!(port(&in_shell(line)), want, "{line}");
        }
    }
}
