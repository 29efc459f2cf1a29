//! The types of providers whose claims are understood. Pure; no IO.
//!
//! Any other name is a custom type, all of whose tokens are trusted. A slip must not end there.

use bko_base::value::did_you_mean;

const TYPES: [&str; 5] = ["github", "gitlab", "forgejo", "gitea", "kubernetes"];

/// Words that people call them by.
const NICKNAMES: [(&str, &str); 9] = [
    ("gh", "github"),
    ("gha", "github"),
    ("ghe", "github"),
    ("ghec", "github"),
    ("ghes", "github"),
    ("gl", "gitlab"),
    ("codeberg", "forgejo"),
    ("k8s", "kubernetes"),
    ("kube", "kubernetes"),
];

/// A known type in lower case, or the name of a custom type as it is written.
///
/// # Errors
/// The name is like a known one.
pub(super) fn name(written: &str) -> Result<String, String> {
    let written = written.trim();
    let lower = written.to_lowercase();
    if TYPES.contains(&lower.as_str()) {
        return Ok(lower);
    }
    match meant(&lower) {
        None => Ok(written.to_owned()),
        Some(known) => Err(format!(
            "type: {written:?} is not a known type; did you mean {known:?}? A custom type trusts all its \
                 tokens, including those of pull requests. If you need a custom type, choose a less similar name: \
                 the name is not part of any project key"
        )),
    }
}

fn meant(name: &str) -> Option<&'static str> {
    let words: Vec<&str> = name.split(|c: char| !c.is_alphanumeric()).collect();
    let joined = words.concat();
    let within = TYPES.into_iter().find(|known| joined.contains(known));
    let called = || NICKNAMES.into_iter().find(|(nickname, _)| words.contains(nickname)).map(|(_, known)| known);
    let misspelt = |word: &str| {
        let hint = did_you_mean(word, TYPES.into_iter());
        TYPES.into_iter().find(|known| hint.contains(known))
    };
    // Short words such as the `git` of `acme-git` are near to too much.
    let any_word = || words.iter().filter(|word| word.len() > 4).find_map(|word| misspelt(word));
    within.or_else(called).or_else(|| misspelt(&joined)).or_else(any_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_no_custom_type() {
        for (written, want) in [("Forgejo", "forgejo"), (" GitHub ", "github"), ("KUBERNETES", "kubernetes")] {
            assert_eq!(name(written).unwrap(), want);
        }
        for (written, known) in [
            ("github-actions", "github"),
            ("GitHub Enterprise", "github"),
            ("git-hub", "github"),
            ("gihtub", "github"),
            ("gihtub_actions", "github"),
            ("g\u{456}thub", "github"),
            ("GHES", "github"),
            ("gitlab.com", "gitlab"),
            ("gitlb", "gitlab"),
            ("forgeo", "forgejo"),
            ("codeberg", "forgejo"),
            ("k8s", "kubernetes"),
        ] {
            let error = name(written).unwrap_err();
            assert!(error.contains(&format!("did you mean \"{known}\"?")), "{error}");
        }
        for own in ["Acme", "acme-git", "buildkite", "circleci", "bitbucket", "jenkins", "woodpecker", "custom"] {
            assert_eq!(name(own).unwrap(), own);
        }
    }
}
