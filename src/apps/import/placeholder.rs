//! The values that their reader is meant to replace.

/// Parts of such values, in lower case.
const PARTS: &str = "changeme change-me change_me changethis change-this change_this replaceme replace-me replace_me \
                     yourdomain my-custom.domain my-domain. mydomain.";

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
    is_addressed || PARTS.split_whitespace().any(|part| lower.contains(part))
}
