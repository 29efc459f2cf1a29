//! The host names in a value or a command. Pure.

/// Keys of a connection string, and flags, whose value is a host.
const HOST_KEYS: [&str; 6] = ["host", "server", "source", "addr", "--host", "-h"];
/// The ends of the names of variables that hold a bare host name.
pub(super) const HOST_ENDS: [&str; 8] = ["HOSTNAME", "HOSTS", "HOST", "SERVER", "ADDRESS", "ADDR", "ENDPOINT", "SEEDS"];

/// The host names in URLs, before a port, or after a key such as `host=`. A bare `redis` may only name a driver.
pub(super) fn in_text(text: &str) -> Vec<&str> {
    let is_break = |letter: char| letter.is_whitespace() || ",;=()[]\"'".contains(letter);
    let words = Vec::from_iter(text.split(is_break).filter(|word| !word.is_empty()));
    // PDO puts its driver before the first key, as in `pgsql:host=db`.
    let is_key = |word: &str| {
        HOST_KEYS.iter().any(|key| word.rsplit(':').next().is_some_and(|last| key.eq_ignore_ascii_case(last)))
    };
    let after_key = words.windows(2).filter(|pair| is_key(pair[0]));
    let addressed = words.iter().filter_map(|word| {
        let in_url = word.rsplit_once('@').or_else(|| word.split_once("://")).map(|(_, rest)| rest);
        let authority = in_url.unwrap_or(word).split(['/', '?']).next()?;
        let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
        (in_url.is_some() || port.starts_with(|first: char| first.is_ascii_digit() || first == '$')).then_some(host)
    });
    addressed.chain(after_key.map(|pair| pair[1])).collect()
}

/// The same, and the whole value if the variable's name says that it is a host, or its items if it is several.
pub(super) fn in_variable<'v>(name: &str, value: &'v str) -> Vec<&'v str> {
    let name = name.to_ascii_uppercase();
    let is_host = HOST_ENDS.iter().chain(&["URL", "URI"]).any(|end| name.ends_with(end));
    let is_list = name.ends_with("HOSTS");
    let bare = value.split(|letter: char| is_list && ", []\"'".contains(letter)).filter(|_| is_host);
    in_text(value).into_iter().chain(bare).collect()
}

/// The port in the first `HOST:PORT` of a text.
pub(super) fn port_after(text: &str, host: &str) -> Option<u16> {
    let mut addresses = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._-:".contains(letter));
    addresses.find_map(|address| address.strip_prefix(host)?.strip_prefix(':')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_a_driver_and_a_task_are_no_hosts() {
        for (text, want) in [
            ("postgres://postgres:12/3@db:5432/postgres", "db"),
            ("u:p@tcp(mysql:3306)/app", "tcp mysql"),
            ("Host=db;Username=postgres", "db"),
            ("wait-for db:5432 -- rails db:migrate", "db"),
            ("celery --broker=redis://cache/0", "cache"),
            ("redis", ""),
        ] {
            assert_eq!(in_text(text).join(" "), want, "{text}");
        }
    }
}
