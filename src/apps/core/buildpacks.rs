//! The names by which buildpacks are chosen. Only a build can tell whether its builder has them. Pure.

pub mod classic;

/// What the default builder has.
pub const OF_HEROKU: [&str; 11] = [
    "heroku/deb-packages",
    "heroku/dotnet",
    "heroku/go",
    "heroku/java",
    "heroku/jvm",
    "heroku/nodejs",
    "heroku/php",
    "heroku/procfile",
    "heroku/python",
    "heroku/ruby",
    "heroku/scala",
];

const MOST: usize = 20;
const LONGEST: usize = 255;
const URNS: [&str; 3] = ["urn:cnb:builder:", "urn:cnb:registry:", "urn:buildpack:"];
/// Where a maker publishes its buildpacks, without the scheme, and the first part of their IDs.
const PLACES: [(&str, &str); 7] = [
    ("github.com/heroku/heroku-buildpack-", "heroku"),
    ("github.com/heroku/buildpacks-", "heroku"),
    ("buildpack-registry.s3.amazonaws.com/buildpacks/heroku/", "heroku"),
    ("codon-buildpacks.s3.amazonaws.com/buildpacks/heroku/", "heroku"),
    ("docker.io/heroku/buildpack-", "heroku"),
    ("docker.io/paketobuildpacks/", "paketo-buildpacks"),
    ("gcr.io/paketo-buildpacks/", "paketo-buildpacks"),
];
/// Classic buildpacks whose work has another name in a builder. Its `heroku/gradle` brings no JDK.
const RENAMED: [(&str, &str); 2] = [("heroku/gradle", "heroku/java"), ("heroku/jvm-common", "heroku/jvm")];

/// The `ID` or `ID@VERSION` that a reference stands for. An address has none unless it is that of a known maker.
pub fn id(reference: &str) -> Option<String> {
    let bare = URNS.iter().find_map(|urn| reference.strip_prefix(urn)).unwrap_or(reference);
    let name = published(bare).unwrap_or_else(|| bare.to_owned());
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-/@+".contains(letter));
    is_plain.then(|| RENAMED.iter().find(|(classic, _)| *classic == name).map_or(name, |(_, new)| (*new).to_owned()))
}

/// A branch or a tag of a classic buildpack says nothing about the versions in a builder.
fn published(address: &str) -> Option<String> {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let address = address.split('#').next()?.trim_end_matches('/').trim_end_matches(".git").trim_end_matches(".tgz");
    PLACES.iter().find_map(|(place, maker)| Some(format!("{maker}/{}", address.strip_prefix(place)?)))
}

/// Checks the form of a list of references.
///
/// # Errors
/// What is wrong. No reference is repeated, since an address may hold a token.
pub fn check(references: &[String]) -> Result<(), String> {
    if references.len() > MOST {
        return Err(format!("expected at most {MOST} buildpacks"));
    }
    for (number, reference) in (1..).zip(references) {
        if !(1..=LONGEST).contains(&reference.len()) || !reference.bytes().all(|byte| byte.is_ascii_graphic()) {
            let want =
                format!("expected a name such as heroku/nodejs, of up to {LONGEST} characters and without spaces");
            return Err(format!("item {number} is not a valid buildpack name: {want}"));
        }
        let host = reference.split_once("://").and_then(|(_, rest)| rest.split('/').next());
        if host.is_some_and(|host| host.contains('@')) {
            return Err(format!(
                "item {number} contains credentials, but buildpacks are never downloaded: use a buildpack that the \
                 builder includes"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classic_addresses_stand_for_the_buildpacks_of_a_builder() {
        for (reference, want) in [
            ("heroku/nodejs", Some("heroku/nodejs")),
            ("urn:cnb:builder:heroku/python@6.1.0", Some("heroku/python@6.1.0")),
            ("https://github.com/heroku/heroku-buildpack-nodejs", Some("heroku/nodejs")),
            ("https://github.com/heroku/heroku-buildpack-ruby.git#v270", Some("heroku/ruby")),
            ("https://github.com/heroku/heroku-buildpack-jvm-common/", Some("heroku/jvm")),
            ("https://buildpack-registry.s3.amazonaws.com/buildpacks/heroku/php.tgz", Some("heroku/php")),
            ("heroku/gradle", Some("heroku/java")),
            ("docker://gcr.io/paketo-buildpacks/go", Some("paketo-buildpacks/go")),
            ("https://github.com/example/heroku-buildpack-nodejs", None),
            ("./buildpack", None),
        ] {
            assert_eq!(id(reference).as_deref(), want, "{reference}");
        }
    }

    #[test]
    fn a_wrong_list_of_buildpacks_is_refused_and_not_repeated() {
        let second = |reference: &str| check(&["heroku/go@1.0.0".into(), reference.into()]);
        for reference in ["", "heroku/go heroku/php", &"x".repeat(256), "https://canary@example.org/a.git"] {
            let fault = second(reference).unwrap_err();
            assert!(fault.starts_with("item 2 ") && !fault.contains("canary"), "{fault}");
        }
        assert_eq!(second("https://example.org/a@1"), Ok(()));
        assert!(check(&vec!["a".to_owned(); MOST + 1]).is_err());
    }
}
