//! The text of a `.env` file → variables. No message repeats a part of a value. Pure.
//!
//! The library gets one assignment at a time. For a whole file it returns an unordered map without lines or quoting, and
//! both decide where `${NAME}` is expanded. It never sees the environment of this process.

use std::collections::BTreeMap;

use bko_apps_core::validate::{self, LONGEST_VARIABLE as LONGEST, Total};
use bko_base::fault::Fault;
use dotenv::{EnvLoader, EnvSequence, Error, ParseErrorKind};

type Variables = BTreeMap<String, String>;
/// Nothing, for a comment or an empty line.
type Parsed = Result<Option<(String, String)>, Option<ParseErrorKind>>;

/// The variables, and warnings.
pub(crate) fn parse(place: &str, text: &str) -> Result<(Variables, Vec<Fault>), Fault> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let (mut variables, mut warnings, mut total) = (Variables::new(), Vec::new(), Total::default());
    let mut lines = text.lines().zip(1..);
    while let Some((line, number)) = lines.next() {
        let fault = |message: &str| Fault::at(place, number, message);
        // Files that were joined have a byte order mark each.
        let mut entry = line.trim_start_matches(bko_base::text::MARK).to_owned();
        let mut parsed = assignment(&entry);
        while let Err(Some(ParseErrorKind::UnterminatedQuote(quote))) = parsed {
            let (more, _) = lines.next().ok_or_else(|| fault(&format!("the quote {quote} is never closed")))?;
            entry.extend(["\n", more]);
            if more.contains(quote) && entry.len() <= 2 * LONGEST {
                parsed = assignment(&entry);
            }
        }
        let Some((name, mut value)) = parsed.map_err(|kind| fault(describe(kind.as_ref())))? else { continue };
        let quote = written(&entry).trim_start().chars().next();
        // Backticks are quotes to Node's dotenv, and a command to a shell.
        if quote == Some('`') {
            return Err(fault("the value begins with a backtick; put it in single or double quotes"));
        }
        if value.contains("; export ") && !entry.contains(['"', '\'']) {
            warnings.push(fault("the value contains \"; export\"; a line can hold only one assignment"));
        }
        match validate::variable(&name) {
            Ok(()) if name.contains('.') => warnings
                .push(fault(&format!("{name} contains a dot; the variable is set, but a shell may not pass it on"))),
            Ok(()) => {}
            Err(_) if validate::RESERVED.contains(&name.as_str()) => {
                warnings.push(fault(&format!("{name} is skipped, because the platform sets it")))
            }
            Err(_) => return Err(fault(NO_NAME)),
        }
        warnings.extend(
            mangled(&entry).map(|what| fault(&format!("{name} contains {what}; remove this if it is unintended"))),
        );
        if has_escapes_of_heroku(&entry) {
            let remedy = "if `heroku config --shell` wrote the file, remove the backslashes that it added, or see \
                 docs/apps/heroku.md";
            warnings.push(fault(&format!("{name} keeps its backslashes; {remedy}")));
        }
        let is_literal = quote == Some('\'');
        if !is_literal && entry.contains("\\$") {
            let both = format!("{name} contains \\$, so no ${{NAME}} in it is expanded; write out the full value");
            warnings.extend(entry.replace("\\\\", "").replace("\\$", "").contains("${").then(|| fault(&both)));
        } else if !is_literal {
            let is_whole;
            (value, is_whole) = substitute(&value, &variables);
            let stays = format!(
                "{name} contains a $ that is kept literally; only a ${{NAME}} defined on an earlier line is expanded"
            );
            warnings.extend((!is_whole).then(|| fault(&stays)));
        }
        if name.len() + value.len() + 2 > LONGEST {
            return Err(fault("the variable is larger than 128 KiB, so no program could start with it"));
        }
        total.add(&name, value.as_bytes());
        if let Some(earlier) = variables.insert(name.clone(), value) {
            total.remove(&name, earlier.as_bytes());
            warnings.push(fault(&format!("{name} is set twice; the value on this line is used")));
        }
        // Line by line, since a short file may stand for gigabytes.
        total.check().map_err(|limit| fault(&format!("with this line, {limit}")))?;
    }
    variables.retain(|name, _| validate::variable(name).is_ok());
    Ok((variables, warnings))
}

const NO_NAME: &str = "expected a name of letters, digits and _ that does not start with a digit";

/// The cause and its fix. The library's own messages quote the line.
fn describe(kind: Option<&ParseErrorKind>) -> &'static str {
    match kind {
        Some(ParseErrorKind::TrailingCharacters) => {
            "unexpected text after the closing quote of this value; close the value, or write \\ before a quote \
                 inside it"
        }
        Some(ParseErrorKind::InvalidValueCharacter(_)) => {
            "the value contains a null byte, which is not allowed in a variable"
        }
        _ => "expected NAME=VALUE; put a multi-line value in quotes",
    }
}

/// What a chat or a word processor has done to a value. It is stored as it is, since it may be meant.
fn mangled(entry: &str) -> Option<&'static str> {
    let value = written(entry).trim_start();
    if value.starts_with(['“', '”', '„', '‘', '’', '‚']) {
        return Some("typographic quotes, which become a part of its value");
    }
    let invisible = ['\u{200b}', '\u{2028}', '\u{2029}', '\u{2060}', '\u{feff}'];
    value.contains(invisible).then_some("an invisible character, which becomes a part of its value")
}

/// Heroku escapes `!` and backticks in double quotes, and every backslash in single ones. Other files mean those
/// backslashes as they stand, and nothing tells the two apart.
fn has_escapes_of_heroku(entry: &str) -> bool {
    let value = written(entry).trim_start();
    let unpaired = value.replace(r"\\", "");
    match value.chars().next() {
        Some('"') => unpaired.contains(r"\!") || unpaired.contains(r"\`"),
        Some('\'') => value.contains(r"\\") && !unpaired.contains('\\'),
        _ => false,
    }
}

/// The value as the file has it.
fn written(entry: &str) -> &str {
    entry.split_once('=').unwrap_or_default().1
}

fn load(entry: &str) -> Parsed {
    match EnvLoader::with_reader(entry.as_bytes()).sequence(EnvSequence::InputOnly).load() {
        Ok(variables) => Ok(variables.into_iter().next()),
        Err(Error::Parse(error, _)) => Err(Some(error.kind().clone())),
        Err(_) => Err(None),
    }
}

/// Outside of double quotes the library would take a backslash from a password, and all of `A=#fff` for a comment.
fn assignment(entry: &str) -> Parsed {
    let Some((name, value)) = entry.split_once('=') else { return load(entry) };
    let literal = value.replace('\\', r"\\");
    match value.trim_start().chars().next() {
        // It would also make control characters of `\a`, `\b`, `\f` and `\v`.
        Some('"') => {
            let kept = |part: &str| {
                ['a', 'b', 'f', 'v'].iter().fold(part.to_owned(), |part, letter| {
                    part.replace(&format!("\\{letter}"), &format!("\\\\{letter}"))
                })
            };
            load(&format!("{name}={}", Vec::from_iter(value.split(r"\\").map(kept)).join(r"\\")))
        }
        // A shell ends the quotes for an apostrophe, and begins them again. Others write a backslash before it.
        Some('\'') => match load(&format!("{name}={}", literal.replace(r"'\\''", r"\'").replace(r#"'"'"'"#, r"\'"))) {
            Err(Some(ParseErrorKind::TrailingCharacters)) => load(entry),
            parsed => parsed,
        },
        _ => {
            // In JSON, `\"` ends no string, so a `#` after it begins no comment.
            let kept = |part: &str| part.replace('\\', r"\\").replace(r#"\""#, r#"\\""#).replace('\'', r"\'");
            let value = Vec::from_iter(value.split(r"\\").map(kept)).join(r"\\\\");
            load(&format!("{name}={}{value}", if value.starts_with('#') { "\\" } else { "" }))
        }
    }
}

/// Replaces each `${NAME}` that is known, and tells whether nothing is left that looks like a reference. The library
/// would also replace `$NAME`, and with nothing if it is unknown: that cuts passwords and their hashes.
fn substitute(value: &str, known: &Variables) -> (String, bool) {
    let mut parts = value.split('$');
    let (mut text, mut is_whole) = (parts.next().unwrap_or_default().to_owned(), true);
    for part in parts {
        let reference = part.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        match reference.and_then(|(name, rest)| Some([known.get(name)?.as_str(), rest])) {
            Some(replaced) if text.len() <= LONGEST => text.extend(replaced),
            _ => {
                let word = part.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
                is_whole &= reference.is_none() && !known.contains_key(word);
                text.extend(["$", part]);
            }
        }
    }
    (text, is_whole)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_read_as_they_are_meant() {
        for (text, want) in [
            ("A=one # the first", "one"),
            ("A=\"two\" # the \"second\"", "two"),
            ("A=it's # mine", "it's"),
            ("A=x#y", "x#y"),
            ("A=#fff", "#fff"),
            ("A= # none", ""),
            ("# A=\"old\n\n  A=x=y  \n", "x=y"),
            ("A = one", "one"),
            ("A= \"two\"", "two"),
            ("export  A=two", "two"),
            ("\u{feff}A=one\r\n", "one"),
            ("A=\"host=db\r\nuser=shop\"\r\n", "host=db\nuser=shop"),
            (
                "A='-----BEGIN KEY-----\n# a\n\nYQ==\n-----END KEY-----\n'",
                "-----BEGIN KEY-----\n# a\n\nYQ==\n-----END KEY-----\n",
            ),
            (r#"A="one\ntwo""#, "one\ntwo"),
            (r"A='one\ntwo'", r"one\ntwo"),
            (r#"A="p\ass\\bin\v""#, r"p\ass\bin\v"),
            ("A='`x'", "`x"),
            (r#"A="{\"k\": \"v\"}""#, r#"{"k": "v"}"#),
            (r#"A={"k": "a\"b # c"}"#, r#"{"k": "a\"b # c"}"#),
            (r#"A=["a\\"] # c"#, r#"["a\\"]"#),
            (r"A='it'\''s'", "it's"),
            (r#"A='it'"'"'s'"#, "it's"),
            (r"A='it\'s'", "it's"),
            (r"A=\\host\share", r"\\host\share"),
            (r"A='\\host\share\'", r"\\host\share\"),
            ("A=$2a$12$abc$$(id)$HOME", "$2a$12$abc$$(id)$HOME"),
            ("A='${PATH}'", "${PATH}"),
            (r#"A="\${PATH}""#, "${PATH}"),
        ] {
            assert_eq!(parse("f", text), Ok(([("A".into(), want.into())].into(), vec![])), "{text}");
        }
    }

    #[test]
    fn what_is_not_stored_as_one_may_expect_has_a_warning() {
        let text = "A=x\nA=shop\nPORT=3000\nB=\"${A}:${PORT}/x\"\nC=${PATH}\nD=$A/x\nexport E=1; export F=2";
        let (variables, warnings) = parse("f", text).unwrap();
        let want = json!({"A": "shop", "B": "shop:3000/x", "C": "${PATH}", "D": "$A/x", "E": "1; export F=2"});
        assert_eq!(json!(variables), want);
        let want = [
            "f:2: A is set twice",
            "f:3: PORT is skipped",
            "f:5: C contains a $",
            "f:6: D contains a $",
            "f:7: the value contains \"; export\"",
        ];
        assert_eq!(warnings.len(), want.len(), "{warnings:?}");
        for (warning, want) in warnings.iter().zip(want) {
            assert!(warning.to_string().starts_with(want), "{warning}");
        }
    }

    #[test]
    fn what_pasting_adds_to_a_value_is_kept_with_a_warning() {
        for (value, want) in [
            ("“two words”", "typographic quotes"),
            ("‘x’", "typographic quotes"),
            ("token\u{200b}", "an invisible character"),
            ("1\u{2028}B=2", "an invisible character"),
        ] {
            let (variables, warnings) = parse("f", &format!("A={value}")).unwrap();
            assert_eq!(json!(variables), json!({"A": value}));
            assert!(matches!(&warnings[..], [one] if one.to_string().contains(want)), "{warnings:?}");
        }
        assert_eq!(parse("f", "A=\"“meant”\"\nB=it’s").unwrap().1, vec![]);
    }

    #[test]
    fn backslashes_that_heroku_may_have_added_are_kept_with_a_warning() {
        for (line, want) in [(r#"A="it's\!""#, r"it's\!"), (r#"A="it's \`""#, r"it's \`"), (r"A='a\\b'", r"a\\b")] {
            let (variables, warnings) = parse("f", line).unwrap();
            assert_eq!(variables["A"], want);
            assert!(matches!(&warnings[..], [one] if one.to_string().contains("keeps its backslashes")), "{line}");
        }
        assert_eq!(parse("f", r#"A="a\\!""#).unwrap().1, vec![]);
    }

    #[test]
    fn a_name_may_have_dots() {
        let (variables, warnings) = parse("f", "spring.profiles.active=prod").unwrap();
        assert_eq!(json!(variables), json!({"spring.profiles.active": "prod"}));
        assert!(warnings[0].to_string().contains("a shell may not pass it on"), "{warnings:?}");
    }

    #[test]
    fn a_reference_beside_an_escaped_dollar_has_a_warning() {
        for line in [r#"B="${A} costs \$5""#, r#"B="C:\\${A}""#] {
            let (variables, warnings) = parse("f", &format!("A=tea\n{line}")).unwrap();
            assert!(variables["B"].contains("${A}"), "{line}");
            assert!(
                matches!(&warnings[..], [one] if one.to_string().starts_with(r"f:2: B contains \$")),
                "{warnings:?}"
            );
        }
    }

    #[test]
    fn a_fault_has_its_line_and_nothing_of_a_value() {
        let doubling = format!("A=canary\n{}", "A=${A}${A}\n".repeat(40));
        let fan = String::from_iter((0..60_000).map(|number| format!("B{number}=${{A}}\n")));
        let fan = format!("A={}\n{fan}", "canary".repeat(20_000));
        for (text, want) in [
            ("A=a\nB=\"canary\nC=c", "f:2: the quote \" is never closed"),
            ("A=\"canary\nB=\"canary\"", "f:1: unexpected text after the closing quote"),
            ("A=-----BEGIN KEY-----\ncanary\n", "f:2: expected NAME=VALUE"),
            (r#"A="{"canary": 1}""#, "f:1: unexpected text after the closing quote"),
            ("A=a\nB=`canary\nX=canary`", "f:2: the value begins with a backtick"),
            ("A=a\nse/canary==", "f:2: expected a name"),
            ("my-name=canary", "f:1: expected a name"),
            ("A=canary\0", "f:1: the value contains a null byte"),
            (&doubling, "f:16: the variable is larger than 128 KiB"),
            (&fan, "f:9: with this line, all variables together exceed 1 MiB"),
        ] {
            let said = parse("f", text).unwrap_err().to_string();
            assert!(said.starts_with(want) && !said.contains("canary"), "{said}");
        }
    }
}
