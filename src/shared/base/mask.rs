//! Hides secrets in text: the values that a program was given, and whatever has the form of a credential. Pure.
//!
//! A value is known by its pieces. So it is hidden also where it is quoted, coloured, wrapped or cut.

pub mod variables;

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use regex::bytes::Regex;

const MASK: &str = "***";

/// A shorter value is no secret, and would hide too much.
const SHORTEST: usize = 4;

/// Shorter settings, such as `true` and `8080`, are too common in a log.
const SHORTEST_SETTING: usize = 6;

/// Any so many consecutive bytes of a value are hidden.
const PIECE: usize = 12;

/// A line of a log that ends with so many first bytes of a value was broken within it.
const BEGINNING: usize = 6;

/// With more pieces, all text is hidden.
const PIECES: usize = 200_000;

/// Longer values are not looked for in Base64.
const ENCODED: usize = 1024;

/// The most lines of a block of PEM.
const PEM_LINES: u8 = 200;

/// Where a form has a group, only that is hidden.
const FORMS: [&str; 12] = [
    r#"://([^\s/"']+)@"#,
    // What follows the colon is no port, so it is a password with a slash.
    r#"://([^\s/"':@\[]*:(?:/|[0-9]*[^\s/"'@0-9])[^\s"'@]*)@"#,
    r"eyJ[\w-]{8,}\.[\w-]{4,}(?:\.[\w-]*)*",
    r"\b(?:gh[pousr]|npm|hf|dop_v1)_[A-Za-z0-9]{30,}",
    r"\b(?:github_pat_|gl(?:pat|dt|rt|cbt|ptt)-|xox[a-z]-|[sr]k_(?:live|test)_|dckr_[po]at_|hv[sb]\.|ya29\.)[\w.-]{20,}",
    r"\b(?:shp_|sk-|pypi-|AIza|SG\.)[\w.-]{32,}",
    r"\bA[KS]IA[A-Z0-9]{16}\b",
    r"(?i:\bbearer|authorization: *(?:basic|token)) +([\w.~+/=-]{16,})",
    r#"(?i:secret|token|passw(?:or)?d|signature|(?:api|access|secret|private|master)[_-]?key(?:_base)?|_auth)=["']?([^\s"'$&;,/][^\s"'&;,]{5,})"#,
    r#"(?i:secret|token|password|(?:api|access|secret|private)[_-]?key)\\?": ?\\?"([^\s"$^~\\][^\s"\\]{5,})"#,
    r#"--(?:password|token|api-key) +["']?([^\s"'$<-][^\s"']{5,})"#,
    r#"\bcurl(?: +[^\s|;&]+)*? +(?:-u|--user) +["']?[^\s:]+:([^\s"'$][^\s"']{3,})"#,
];

#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static FORM: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("(?-u){}", FORMS.join("|"))).expect("the forms are valid"));

/// What is hidden in the output of one program. It has no `Debug`, because it holds secrets.
pub struct Masker {
    pieces: HashSet<u128>,
    lengths: BTreeSet<usize>,
    /// For each pair of bytes, whether a piece begins with it.
    pairs: Vec<bool>,
    beginnings: HashSet<u128>,
    /// Values of which a part is no secret.
    whole: Vec<String>,
}

/// What the earlier lines of a text mean for the next.
#[derive(Default)]
pub struct Before {
    end: Vec<u8>,
    pem_lines: u8,
}

impl Masker {
    /// Hides these secrets, and whatever has the form of a credential.
    pub fn new<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Self {
        let (pieces, lengths, beginnings, whole) = Default::default();
        let mut masker = Self { pieces, lengths, pairs: vec![false; 1 << 16], beginnings, whole };
        secrets.into_iter().for_each(|secret| masker.hide(secret));
        masker
    }

    /// Hides one more secret, also in pieces and in Base64.
    pub fn hide(&mut self, secret: &str) {
        for line in secret.split(['\n', '\r']).map(|line| line.trim().as_bytes()) {
            self.add(line);
            if !self.is_overwhelmed() {
                self.beginnings.extend((BEGINNING..line.len().min(PIECE)).map(|length| packed(&line[..length])));
            }
        }
        // Base64 depends on where in a longer text the value begins, and its end on what follows.
        for rest in (0..3).filter_map(|skip| secret.as_bytes().get(skip..)) {
            if (BEGINNING..=ENCODED).contains(&rest.len()) {
                self.add(STANDARD_NO_PAD.encode(&rest[..rest.len() / 3 * 3]).as_bytes());
            }
        }
    }

    /// Hides the value of a variable that is confidential, but may be a mere setting. Only its [secrets](variables::secrets)
    /// are hidden in pieces, so an error can still name the host of a database's URL.
    pub fn hide_variable(&mut self, name: &str, value: &str) {
        variables::secrets(name, value).into_iter().for_each(|secret| self.hide(secret));
        self.whole.extend(value.lines().filter(|line| line.len() >= SHORTEST_SETTING).map(str::to_owned));
    }

    fn add(&mut self, text: &[u8]) {
        for piece in text.windows(text.len().clamp(SHORTEST, PIECE)) {
            if self.is_overwhelmed() {
                return;
            }
            self.pieces.insert(packed(piece));
            self.lengths.insert(piece.len());
            self.pairs[pair(piece)] = true;
        }
    }

    fn is_overwhelmed(&self) -> bool {
        self.pieces.len() > PIECES
    }

    /// A whole text. It keeps its lines.
    pub fn text(&self, text: &str) -> String {
        let mut before = Before::default();
        let lines = text.split('\n').map(|line| shown(line, &self.hidden(&mut before, line, false)));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// A text that is cut to so many bytes after it was masked.
    pub fn short(&self, text: &str, bytes: usize) -> String {
        let masked = self.text(text);
        if masked.len() <= bytes {
            masked
        } else {
            format!("{}…", head(&masked, bytes.saturating_sub('…'.len_utf8())))
        }
    }

    /// The first `bytes` of the next line of a log. What follows them only helps to recognise a secret.
    pub fn line(&self, before: &mut Before, line: &str, bytes: usize) -> String {
        let kept = head(line, bytes);
        shown(kept, &self.hidden(before, line, true)[..kept.len()])
    }

    /// For each byte of a line, whether it is hidden.
    fn hidden(&self, before: &mut Before, line: &str, may_be_broken: bool) -> Vec<bool> {
        let joined = [before.end.as_slice(), line.as_bytes()].concat();
        let mut hidden = vec![self.is_overwhelmed(); joined.len()];
        for found in self.values(&joined).chain(self.beginning(&joined).filter(|_| may_be_broken)) {
            hidden[found].fill(true);
        }
        hidden.drain(..before.end.len());
        let whole =
            self.whole.iter().flat_map(|value| line.match_indices(value).map(|(at, value)| at..at + value.len()));
        for found in forms(line).chain(before.pem(line)).chain(whole) {
            hidden[found].fill(true);
        }
        before.end = joined[joined.len().saturating_sub(PIECE - 1)..].to_vec();
        hidden
    }

    fn values(&self, text: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let places = if self.pieces.is_empty() { 0 } else { text.len().saturating_sub(1) };
        let starts = (0..places).filter(move |at| self.pairs[pair(&text[*at..])]);
        let candidates = starts.flat_map(move |at| self.lengths.iter().map(move |length| at..at + length));
        candidates
            .filter(move |range| text.get(range.clone()).is_some_and(|piece| self.pieces.contains(&packed(piece))))
    }

    fn beginning(&self, text: &[u8]) -> Option<Range<usize>> {
        let mut starts = (BEGINNING..PIECE).rev().filter_map(|length| text.len().checked_sub(length));
        starts.find(|at| self.beginnings.contains(&packed(&text[*at..]))).map(|at| at..text.len())
    }
}

impl Before {
    /// The part of this line that belongs to a block of PEM.
    fn pem(&mut self, line: &str) -> Option<Range<usize>> {
        let (begin, end) = (line.rfind(PEM_BEGIN), line.rfind("-----END "));
        // Some programs print only the first line of a block, or a prefix before each.
        let is_body = || line.split_whitespace().count() <= 2 || line.split_whitespace().any(|word| word.len() >= 40);
        let goes_on = self.pem_lines > 0 && (end.is_some() || is_body());
        self.pem_lines = match begin {
            _ if end > begin => 0,
            Some(_) => PEM_LINES,
            None if goes_on => self.pem_lines - 1,
            None => 0,
        };
        let from = if goes_on { 0 } else { line.find(PEM_BEGIN)? };
        Some(from..line.len())
    }
}

const PEM_BEGIN: &str = "-----BEGIN ";

/// Whether a text holds something in the form of a credential.
fn has_credential(text: &str) -> bool {
    text.contains("PRIVATE KEY-----") || forms(text).next().is_some()
}

fn forms(line: &str) -> impl Iterator<Item = Range<usize>> {
    let found = FORM.captures_iter(line.as_bytes()).filter_map(|found| found.iter().flatten().last());
    // That is the user of every Git server.
    found.filter(|found| found.as_bytes() != b"git").map(|found| found.range())
}

fn shown(text: &str, hidden: &[bool]) -> String {
    if !hidden.contains(&true) {
        return text.to_owned();
    }
    let (mut shown, mut was_hidden) = (String::new(), false);
    for (at, character) in text.char_indices() {
        match hidden[at] {
            true if was_hidden => {}
            true => shown.push_str(MASK),
            false => shown.push(character),
        }
        was_hidden = hidden[at];
    }
    shown
}

/// At most so many first bytes.
pub fn head(text: &str, bytes: usize) -> &str {
    &text[..(0..=bytes.min(text.len())).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0)]
}

/// The leading one keeps the length.
fn packed(piece: &[u8]) -> u128 {
    piece.iter().fold(1, |number, byte| (number << 8) | u128::from(*byte))
}

fn pair(text: &[u8]) -> usize {
    usize::from(u16::from_be_bytes([text[0], text[1]]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECRET: &str = "correct-horse-battery";

    fn lines(masker: &Masker, lines: &[&str]) -> Vec<String> {
        let mut before = Before::default();
        lines.iter().map(|line| masker.line(&mut before, line, usize::MAX)).collect()
    }

    #[test]
    fn a_value_is_hidden_whole_in_part_and_encoded() {
        let masker = Masker::new([SECRET, "pw12", "first line\nsecond line"]);
        for (text, want) in [
            ("a correct-horse-battery b", "a *** b"),
            ("rect-horse-batt", "***"),
            ("é pw12pw12 é pw1", "é *** é pw1"),
            ("1 second line\n2 first line", "1 ***\n2 ***"),
            ("Y29ycmVjdC1ob3JzZS1iYXR0ZXJ5Cg==", "***Cg=="),
            ("a correct horse", "a correct horse"),
        ] {
            assert_eq!(masker.text(text), want);
        }
        let basic = STANDARD_NO_PAD.encode(format!("user:{SECRET}"));
        assert_eq!(masker.text(&basic), format!("{}***{}", &basic[..8], &basic[32..]));
    }

    #[test]
    fn a_value_is_hidden_across_lines_and_at_a_cut() {
        let masker = Masker::new([SECRET]);
        assert_eq!(lines(&masker, &["is correct", "-horse-", "battery."]), ["is ***", "***", "***."]);
        assert_eq!(masker.line(&mut Before::default(), "is correct-horse-battery", 6), "is ***");
        assert_eq!(masker.short("is correct-horse-battery, and more", 10), "is ***,…");
    }

    #[test]
    fn a_setting_is_hidden_only_whole_and_its_secrets_also_in_pieces() {
        let (mut masker, url) = (Masker::new([]), format!("postgres://app:{SECRET}@orders.example.org/shop"));
        for (name, value) in
            [("DATABASE_URL", &*url), ("PORT", "8080"), ("USE_AUTH", "true"), ("PIN", "4711"), ("THEME", "yellow")]
        {
            masker.hide_variable(name, value);
        }
        for (text, want) in [
            (&*format!("cannot open {url}"), "cannot open ***"),
            ("orders.example.org:8080 refuses correct-horse: true", "orders.example.org:8080 refuses ***: true"),
            ("4711 is yellow", "*** is ***"),
        ] {
            assert_eq!(masker.text(text), want);
        }
    }

    #[test]
    fn credentials_are_known_by_their_form() {
        let (masker, body) = (Masker::new([]), "a1".repeat(20));
        for prefix in ["ghp_", "github_pat_", "glpat-", "npm_", "xoxb-", "sk-", "shp_", "eyJhbGciOiJ9.", "dckr_pat_"] {
            assert_eq!(masker.text(&format!("use {prefix}{body} now")), "use *** now", "{prefix}");
        }
        for (text, want) in [
            ("git clone https://me:p@ss@example.org/a@b", "git clone https://***@example.org/a@b"),
            ("get https://me:hun/ter2@example.org/a@b", "get https://***@example.org/a@b"),
            ("https://me:/hunter2@example.org https://me:2h/x@h", "https://***@example.org https://***@h"),
            ("http://localhost:4873/@acme/a http://[::1]/@b", "http://localhost:4873/@acme/a http://[::1]/@b"),
            ("-H 'Authorization: Basic dXNlcjpwYXNzd29yZA=='", "-H 'Authorization: Basic ***'"),
            ("ARG DB_PASSWORD=\"hunter22\"", "ARG DB_PASSWORD=\"***\""),
            ("ENV SECRET_KEY=hunter22 SECRET_KEY_BASE=hunter22", "ENV SECRET_KEY=*** SECRET_KEY_BASE=***"),
            (r#"{"access_token": "hunter22"}"#, r#"{"access_token": "***"}"#),
            ("login --password hunter22 x", "login --password *** x"),
            ("curl -f -u me:hunter22 x", "curl -f -u me:*** x"),
            ("curl x | docker run -u 1000:1000", "curl x | docker run -u 1000:1000"),
            ("ssh://git@example.org/a", "ssh://git@example.org/a"),
            ("id AKIAAAAAAAAAAAAAAAAA", "id ***"),
        ] {
            assert_eq!(masker.text(text), want);
        }
        for plain in
            ["FROM docker.io/a@sha256:1f", "--mount=type=secret,id=token", "TOKEN=$NPM_TOKEN", "npm_config_cache"]
        {
            assert_eq!(masker.text(plain), plain);
        }
    }

    #[test]
    fn a_block_of_pem_is_hidden_and_nothing_after_it() {
        let masker = Masker::new([]);
        let block = ["key: -----BEGIN PRIVATE KEY-----", "MIIEvQ", "-----END PRIVATE KEY-----", "done"];
        assert_eq!(lines(&masker, &block), ["key: ***", "***", "***", "done"]);
        assert_eq!(lines(&masker, &[block[0], "no such file here", "done"]), ["key: ***", "no such file here", "done"]);
    }

    #[test]
    fn more_secrets_than_can_be_known_hide_everything() {
        let huge: String = (0..60_000).map(|number| format!("{number:05x}")).collect();
        assert_eq!(Masker::new([huge.as_str()]).text("anything"), MASK);
    }

    proptest! {
        #[test]
        fn little_of_a_value_is_left_wherever_a_line_breaks(secret in "[a-z]{12,40}", at in 0usize..40) {
            let (first, second) = secret.split_at(at.min(secret.len()));
            let shown = lines(&Masker::new([secret.as_str()]), &[&format!("É{first}"), &format!("{second}É")]).concat();
            prop_assert!(shown.matches(|letter: char| letter.is_ascii_lowercase()).count() < BEGINNING, "{shown}");
        }
    }
}
