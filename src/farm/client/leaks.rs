//! Whether a secret of the build appears in its output. Pure.

use std::collections::BTreeSet;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bko_base::mask::variables;

/// Shorter texts are too common in a log.
const SHORTEST: usize = 6;

/// The most parts of one secret that are looked for.
const PARTS: usize = 64;

/// Looks through output for the values of secrets.
#[derive(Clone, Default)]
pub struct Lookout {
    /// The id of a secret, and a text that gives it away.
    signs: Vec<(String, String)>,
    /// The end of the output so far, in which a sign may have begun.
    end: Vec<u8>,
    seen: BTreeSet<String>,
}

impl fmt::Debug for Lookout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lookout").field("seen", &self.seen).finish_non_exhaustive()
    }
}

impl Lookout {
    /// Looks for one more secret, also in Base64, in which `--progress rawjson` has all output.
    pub fn add(&mut self, id: &str, value: &str) {
        for part in parts(value).into_iter().take(PARTS) {
            // Base64 depends on where in a longer text the part begins, and its end on what follows.
            let rests = (0..3).filter_map(|skip| part.as_bytes().get(skip..)).filter(|rest| rest.len() >= SHORTEST);
            let encoded = rests.map(|rest| STANDARD_NO_PAD.encode(&rest[..rest.len() / 3 * 3]));
            self.signs.extend(encoded.chain([part.to_owned()]).map(|sign| (id.to_owned(), sign)));
        }
    }

    /// Reads the next bytes of output.
    pub(super) fn read(&mut self, bytes: &[u8]) {
        let Some(longest) = self.signs.iter().map(|(_, sign)| sign.len()).max() else { return };
        self.end.extend_from_slice(bytes);
        let text = String::from_utf8_lossy(&self.end);
        self.seen.extend(self.signs.iter().filter(|(_, sign)| text.contains(sign.as_str())).map(|(id, _)| id.clone()));
        self.end.drain(..self.end.len().saturating_sub(longest));
    }

    /// What to tell of the secrets that have appeared. `pages` are those of the build in the dashboard.
    pub(super) fn warnings(&self, pages: &[String]) -> Vec<String> {
        let page = if let [page] = pages { page.as_str() } else { "BUILD" };
        let warning = |id: &String| {
            format!(
                "the secret `{id}` appears in the output of this build, which the farm stores; replace the \
                     secret, and ask an administrator to run `bko-install erase-log {page} --reason TEXT`"
            )
        };
        self.seen.iter().map(warning).collect()
    }
}

/// A value of one line counts whole. A file such as `.npmrc` has plain settings too, so of its lines only the values
/// count that look like secrets.
fn parts(value: &str) -> BTreeSet<&str> {
    let settings = value.lines().flat_map(|line| {
        let value = line.split_once('=').map(|(_, value)| value).filter(|value| !value.trim_matches('=').is_empty());
        [variables::secrets("", value.unwrap_or(line)), variables::secrets_of_urls(line)].concat()
    });
    let whole = Some(value.trim()).filter(|whole| !whole.contains('\n'));
    let parts = settings.map(|part| part.trim_matches(['"', '\'', ','])).chain(whole);
    parts.filter(|part| part.len() >= SHORTEST && variables::can_be_secret(part)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NPMRC: &str = "registry=https://example.org/npm\n//example.org/npm/:_authToken=a1b2c3d4e5\n";

    fn seen(output: &str) -> String {
        let mut lookout = Lookout::default();
        for (id, value) in [("token", "two wörds\n"), ("npmrc", NPMRC), ("pin", "1234"), ("flag", "enabled")] {
            lookout.add(id, value);
        }
        output.as_bytes().chunks(3).for_each(|bytes| lookout.read(bytes));
        let told = format!("{lookout:?} {:?}", lookout.warnings(&[]));
        assert!(!told.contains("wörds") && !told.contains("a1b2"), "{told}");
        Vec::from_iter(lookout.seen).join(" ")
    }

    #[test]
    fn a_secret_is_seen_across_reads_and_in_base64() {
        assert_eq!(seen("#5 0.1 + test -n two wörds\n#5 0.2 401 for a1b2c3d4e5\n"), "npmrc token");
        for before in ["", "+", "+ "] {
            let data = STANDARD_NO_PAD.encode(format!("{before}two wörds\n"));
            assert_eq!(seen(&format!(r#"{{"logs":[{{"data":"{data}"}}]}}"#)), "token", "{before:?}");
        }
    }

    #[test]
    fn plain_settings_and_short_values_raise_no_alarm() {
        assert_eq!(seen("GET https://example.org/npm 1234 bytes, cache enabled, //example.org/npm/:_authToken"), "");
    }
}
