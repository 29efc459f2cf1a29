//! The values that their reader is meant to replace.

/// Parts of such values, in lower case.
const PARTS: &str = "changeme change-me change_me changethis change-this change_this replaceme replace-me replace_me \
                     yourdomain my-custom.domain my-domain. mydomain.";

/// The first words of a request to the reader.
const REQUESTS: [&str; 8] = ["change", "your", "insert", "enter", "replace", "put", "fill", "todo"];
/// The last words of a description of a value.
const SUBJECTS: &str = "here name key id password secret token bucket region host domain url user username email value";

/// Whether it has a gap in brackets, such as `[Change bucket]` or `<region>`. A list and a tag such as `[Shop]` are none.
pub(super) fn has_bracketed(text: &str) -> bool {
    [('[', ']'), ('<', '>'), ('{', '}')].into_iter().any(|(open, close)| {
        text.split(open).skip(1).filter_map(|rest| rest.split_once(close)).any(|(inner, _)| {
            let lower = inner.to_ascii_lowercase();
            let words = Vec::from_iter(lower.split([' ', '_', '-']));
            let is_text =
                inner.starts_with(char::is_alphabetic) && words.iter().all(|it| it.chars().all(char::is_alphanumeric));
            let is_described = words.last().is_some_and(|last| SUBJECTS.split(' ').any(|word| word == *last));
            let is_whole = text.trim().len() == inner.len() + 2;
            let is_request = REQUESTS.contains(&words[0]) && (is_whole || words.len() > 1);
            is_text && (is_request || (is_whole && (open == '<' || (open == '[' && is_described))))
        })
    })
}

/// Whether a host only stands for one, as `TU_IP_PUBLICA`, `<server>`, `votre-domaine.fr` and `example.com` do.
pub(super) fn is_placeholder_host(host: &str) -> bool {
    let lower = host.to_ascii_lowercase();
    match lower.rsplit('.').nth(1) {
        _ if host.contains('$') => false,
        _ if host.contains(['<', '>']) => true,
        Some(name) => {
            ["example", "exemple", "ejemplo", "exemplo", "x", "xx", "xxx"].contains(&name)
                || ["domain", "domaine", "dominio"].iter().any(|end| name.ends_with(end))
        }
        None => {
            let is_shouted = host.contains('_') && host != lower && host == host.to_ascii_uppercase();
            is_shouted || ["HOST", "HOSTNAME", "DOMAIN"].contains(&host) || lower.split(['-', '_']).any(|it| it == "ip")
        }
    }
}

pub(super) fn is_placeholder(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let begins_with_your = |part: &str| part.starts_with("your-") || part.starts_with("your_");
    // A text with spaces is a sentence.
    let is_addressed = !lower.contains(' ') && lower.split(['/', '@', ':']).any(begins_with_your);
    is_addressed || has_bracketed(text) || PARTS.split_whitespace().any(|part| lower.contains(part))
}
