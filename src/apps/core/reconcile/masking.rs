//! What a program has said, made fit for a status.

use bko_base::printable;
use k8s_openapi::api::core::v1::Secret;

use super::context::Pass;
use super::environment::Environment;
use crate::api::Release;

/// A program's words without colours and config vars. There are none if it is not known what to hide.
pub(super) fn clean(pass: &Pass<'_>, release: &Release, text: &str) -> Option<String> {
    let masker = Environment::find(pass, &release.spec.env_hash)?.masker();
    Some(plain(text, &|text| masker.text(text)))
}

/// A program's words without colours, the config vars in the Secret of its release, and one more password.
pub fn clean_log(environment: &Secret, password: &str, text: &str) -> String {
    let mut masker = Environment::of(environment).masker();
    masker.hide(password);
    plain(text, &|text| masker.text(text))
}

/// A value is hidden twice, since it may hold an escape sequence, or have one put into its middle.
fn plain(text: &str, hide: &dyn Fn(&str) -> String) -> String {
    // Line by line, so that a sequence without an end takes no more than its line.
    let hidden = hide(text).replace("\r\n", "\n").replace('\r', "\n");
    let lines: Vec<_> = hidden.split('\n').map(|line| anstream::adapter::strip_str(line).to_string()).collect();
    printable::printable(&hide(&lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use super::plain;

    #[test]
    fn colours_go_as_whole_sequences_and_uncover_no_value() {
        let log = "\u{1b}[1;31mfatal\u{1b}[0m: hun\u{1b}[4mter2\r\n\u{1b}]0;no end\n\tat main\n10%\r20%\n";
        assert_eq!(plain(log, &|text| text.replace("hunter2", "***")), "fatal: ***\n\n\tat main\n10%\n20%\n");
    }
}
