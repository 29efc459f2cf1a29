//! A health check that only fetches a page of its own process → the page's path and port. Pure.

/// None unless `test`, with its `CMD` or `CMD-SHELL`, is a plain GET on `port` that fails with the status.
pub(super) fn path(test: &[String], port: u16) -> Option<String> {
    let words = match test {
        [form, words @ ..] if form == "CMD" => Vec::from_iter(words.iter().map(String::as_str)),
        [form, line] if form == "CMD-SHELL" && !line.trim().contains('\n') => {
            let line = line.trim();
            Vec::from_iter(line.strip_suffix("|| exit 1").unwrap_or(line).split_ascii_whitespace())
        }
        _ => return None,
    };
    let (program, rest) = words.split_first()?;
    let (urls, flags): (Vec<&str>, Vec<&str>) = rest.iter().copied().partition(|word| word.starts_with("http://"));
    let is_plain = match *program {
        "curl" => {
            let is_short = |flag: &str| {
                flag.strip_prefix('-').is_some_and(|letters| letters.chars().all(|letter| "fsS".contains(letter)))
            };
            flags.iter().all(|flag| is_short(flag) || ["--fail", "--silent", "--show-error"].contains(flag))
                && flags.iter().any(|flag| *flag == "--fail" || (is_short(flag) && flag.contains('f')))
        }
        "wget" => {
            let known = ["-q", "--quiet", "-nv", "--no-verbose", "--spider", "--tries=1", "-O-", "-qO-"];
            flags.iter().all(|flag| known.contains(flag))
        }
        _ => false,
    };
    let [url] = urls[..] else { return None };
    let address = url.strip_prefix("http://")?;
    let (authority, path) = address.split_once('/').unwrap_or((address, ""));
    let (host, asked) = authority.split_once(':').unwrap_or((authority, "80"));
    let is_own = ["localhost", "127.0.0.1", "0.0.0.0"].contains(&host) && asked == port.to_string();
    let is_literal = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte));
    (is_plain && is_own && is_literal).then(|| format!("/{path}"))
}

/// The port on which a check of any form asks its own service over plain HTTP. `hosts` are the service's names.
pub(super) fn port(test: &str, hosts: &[String]) -> Option<u16> {
    let is_fetch = test.contains("curl") || test.contains("wget");
    let local = ["localhost", "127.0.0.1", "0.0.0.0"];
    test.replace("[::1]", "localhost").split([' ', '"', '\'', '\\', '(', ')', ',', '=', ';']).find_map(|word| {
        let in_url = word.strip_prefix("http://");
        let authority = in_url.or(is_fetch.then_some(word))?.split(['/', '?']).next()?;
        let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
        let is_own = local.contains(&host) || (in_url.is_some() && hosts.iter().any(|own| own == host));
        port.parse().ok().filter(|_| is_own)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_get_on_the_own_port_is_a_path() {
        let list = ["CMD", "curl", "-f", "http://localhost:8000/healthz"].map(String::from);
        assert_eq!(path(&list, 8000).as_deref(), Some("/healthz"));
        for (line, want) in [
            ("curl -fsS http://127.0.0.1:8000 || exit 1", Some("/")),
            ("wget -q --spider http://localhost:8000/a/up", Some("/a/up")),
            ("curl http://localhost:8000/up", None),
            ("curl -f http://localhost:9000/up", None),
            ("curl -f http://example.com:8000/up", None),
            ("curl -f http://localhost:8000/$PAGE", None),
            ("curl -f -X POST http://localhost:8000/up", None),
            ("curl -f http://localhost:8000/up || exit 0", None),
            ("wget -qO- http://localhost:8000/up | grep ok", None),
        ] {
            assert_eq!(path(&["CMD-SHELL".into(), line.into()], 8000).as_deref(), want, "{line}");
        }
    }
}
