//! The references that `git-upload-pack` advertises (gitprotocol-http(5), versions 0 and 1). Pure.

/// A name and its hash.
type Listed<'a> = (&'a [u8], &'a [u8]);

/// Whether it is a whole hash, of SHA-1 or SHA-256.
pub fn is_commit(text: &[u8]) -> bool {
    matches!(text.len(), 40 | 64) && text.iter().all(u8::is_ascii_hexdigit)
}

/// The references of an answer, if it is a whole advertisement.
pub fn parse(mut rest: &[u8]) -> Option<Vec<Listed<'_>>> {
    if line(&mut rest)? != b"# service=git-upload-pack" || !line(&mut rest)?.is_empty() {
        return None;
    }
    let mut listed = Vec::new();
    loop {
        let line = line(&mut rest)?;
        if line.is_empty() {
            return Some(listed);
        }
        let mut words = line.split(|byte| matches!(byte, b' ' | 0));
        let (hash, name) = (words.next()?, words.next()?);
        if is_commit(hash) && hash.iter().any(|digit| *digit != b'0') {
            listed.push((name, hash));
        }
    }
}

/// Takes one pkt-line. A flush is empty.
fn line<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::from_str_radix(str::from_utf8(rest.get(..4)?).ok()?, 16).ok()?;
    let (line, after) = rest.split_at_checked(if length == 0 { 4 } else { length })?;
    *rest = after;
    Some(line.get(4..)?.trim_ascii_end())
}

/// The commit of `HEAD`, a whole reference, a branch or a tag, in this order.
pub fn find(listed: &[Listed<'_>], revision: &str) -> Option<String> {
    let hash = |name: String| listed.iter().find(|(listed, _)| *listed == name.as_bytes()).map(|(_, hash)| *hash);
    // An annotated tag has a hash of its own. Its commit is listed under `^{}`.
    let peeled =
        |prefix: &str| hash(format!("{prefix}{revision}^{{}}")).or_else(|| hash(format!("{prefix}{revision}")));
    let found = ["", "refs/heads/", "refs/tags/"].into_iter().find_map(peeled)?;
    Some(String::from_utf8_lossy(found).to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::{find, parse};

    fn advertisement(references: &[(&str, &str)]) -> Vec<u8> {
        let line = |(digit, name): &(&str, &str)| format!("{:04x}{} {name}\n", name.len() + 46, digit.repeat(40));
        format!("001e# service=git-upload-pack\n0000{}0000", references.iter().map(line).collect::<String>()).into()
    }

    fn sample() -> Vec<u8> {
        advertisement(&[
            ("a", "HEAD\0multi_ack symref=HEAD:refs/heads/main"),
            ("a", "refs/heads/main"),
            ("b", "refs/heads/both"),
            ("c", "refs/tags/both"),
            ("d", "refs/tags/v1"),
            ("e", "refs/tags/v1^{}"),
        ])
    }

    #[test]
    fn a_revision_names_its_commit() {
        let body = sample();
        let listed = parse(&body).unwrap();
        for (revision, digit) in [("HEAD", "a"), ("main", "a"), ("both", "b"), ("refs/tags/both", "c"), ("v1", "e")] {
            assert_eq!(find(&listed, revision), Some(digit.repeat(40)), "{revision}");
        }
        assert_eq!(find(&listed, "mai"), None);
    }

    #[test]
    fn an_empty_repository_has_no_head() {
        assert_eq!(parse(&advertisement(&[("0", "capabilities^{}\0multi_ack")])), Some(Vec::new()));
    }

    #[test]
    fn what_is_cut_or_foreign_is_no_advertisement() {
        let body = sample();
        (0..body.len()).for_each(|length| assert_eq!(parse(&body[..length]), None, "{length}"));
        for foreign in ["<html>", "0001", "001e# service=git-upload-pack\n00000003"] {
            assert_eq!(parse(foreign.as_bytes()), None, "{foreign}");
        }
    }
}
