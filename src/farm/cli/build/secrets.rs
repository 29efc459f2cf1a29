//! Secrets of a build: values become files, so that no command line holds one.
//! No error shows any of what was given: it may be a value in the wrong place.
#![expect(clippy::disallowed_methods, reason = "reads the files and variables that are named")]

use std::path::{Path, PathBuf};

use bko_base::error::usage;
use bko_engine::cli::exit::Failure;

use super::args::SecretArgs;
use crate::client::Lookout;
use crate::client::builder::{self, Job};
use crate::environment;

/// Longest secret name. Names appear on the builder's command line, and a line of base64 is longer than this.
const LONGEST_NAME: usize = 63;

/// What is wrong with a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum SecretFault {
    #[error("is not NAME=VALUE")]
    NoSecret,
    #[error("has a name, but no value")]
    NoValue,
    #[error("has neither src=FILE nor env=VARIABLE beside its id")]
    NoSource,
    #[error("refers to a file that does not exist")]
    NoFile,
    #[error("refers to a folder, or something else that is not a regular file")]
    NotFile,
    #[error("refers to a variable that is not set")]
    NoVariable,
    #[error("refers to a variable that is not passed to the builder")]
    Hidden,
    #[error("has the same name as another secret")]
    Twice,
    #[error("is the path of a file that cannot be read")]
    Unreadable,
    #[error("looks like the path of a file, but there is no such file")]
    Missing,
}

#[derive(Debug, PartialEq, Eq)]
enum Secret<'a> {
    Value {
        id: &'a str,
        value: &'a str,
    },
    /// A reference in the builders' own syntax.
    Reference {
        id: String,
        text: &'a str,
    },
}

/// The secret arguments for the builder. `keep` writes a value to a file.
pub(crate) fn secrets(
    given: &SecretArgs,
    keep: &mut dyn FnMut(&str, &str) -> Result<PathBuf, Failure>,
) -> Result<Vec<String>, Failure> {
    let variable = given.secret_lines.as_deref().unwrap_or_default();
    let lines = file(variable).map_err(|fault| refuse("the variable BUILDKIT_OPERATOR_SECRETS", fault))?;
    let flags = given.secrets.iter().enumerate().map(|(i, text)| (format!("--secret {}", i + 1), text.as_str(), true));
    let lines = lines.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let lines = lines.map(|(i, line)| (format!("line {} of BUILDKIT_OPERATOR_SECRETS", i + 1), line, false));
    let (mut told, mut ids) = (Vec::new(), Vec::new());
    for (place, text, flag) in flags.chain(lines) {
        let secret = read(text, flag).map_err(|fault| refuse(&place, fault))?;
        let (id, text) = match secret {
            Secret::Reference { id, text } => (id, text.to_owned()),
            Secret::Value { id, value } => {
                let path = keep(&format!("secret-{}", told.len()), value)?;
                (id.to_owned(), builder::secret_file(id, &path))
            }
        };
        if ids.contains(&id) {
            return Err(refuse(&place, SecretFault::Twice));
        }
        ids.push(id);
        told.push(text);
    }
    Ok(told)
}

/// Looks out for the values of a job's secrets. One that is no text, or cannot be read here, is left out.
pub(crate) fn lookout(job: &Job) -> Lookout {
    let given = match job {
        Job::Build(spec) => &spec.secrets,
        Job::Bake(bake) => &bake.secrets,
    };
    let mut lookout = Lookout::default();
    for (id, value) in given.iter().map(String::as_str).filter_map(value) {
        lookout.add(&id, &value);
    }
    lookout
}

/// The id and the value of a secret in the builders' own form.
fn value(text: &str) -> Option<(String, String)> {
    let Source { id, file, variable } = Source::of(text).ok()?;
    let of_file = |path: &str| bko_runtime::file::read(Path::new(path)).and_then(bko_base::text::of_file).ok();
    let value = match (variable, file) {
        (Some(name), _) => std::env::var(name).ok(),
        (None, Some(path)) => of_file(&path),
        (None, None) => std::env::var(&id).ok().or_else(|| of_file(&id)),
    }?;
    Some((id, value))
}

fn refuse(place: &str, fault: SecretFault) -> Failure {
    usage(format!("{place} {fault}")).hint(
        "use NAME=VALUE, with a NAME of letters, digits, _ . and -; in the variable, put one secret on each \
             line. For a multi-line secret use `id=NAME,src=FILE`, or `id=NAME,env=VARIABLE` with the value in a \
             separate variable",
    )
}

/// Some CI systems keep a variable in a file, and its path in the variable.
fn file(variable: &str) -> Result<String, SecretFault> {
    let path = variable.trim();
    if path.is_empty() || path.contains(['=', '\n']) {
        return Ok(variable.to_owned());
    }
    // Every secret contains `=`, so this text cannot be one.
    let told = path.starts_with(['/', '.', '~']);
    match Path::new(path) {
        path if path.is_file() => {}
        path if told && path.exists() => return Err(SecretFault::NotFile),
        _ if told => return Err(SecretFault::Missing),
        _ => return Ok(variable.to_owned()),
    }
    bko_runtime::file::read(path).and_then(bko_base::text::of_file).map_err(|_| SecretFault::Unreadable)
}

/// One secret. On a command line it is never split: a value may have several
/// lines. In the variable, what could be the continuation of a value is refused.
fn read(text: &str, flag: bool) -> Result<Secret<'_>, SecretFault> {
    let (id, value) = text.split_once('=').ok_or(SecretFault::NoSecret)?;
    if ["id", "type", "src", "source", "env"].contains(&id) {
        return reference(text, flag);
    }
    match value.trim_matches(|c: char| c == '=' || c.is_whitespace()) {
        _ if !is_name(id) => Err(SecretFault::NoSecret),
        "" => Err(SecretFault::NoValue),
        _ => Ok(Secret::Value { id, value }),
    }
}

fn is_name(id: &str) -> bool {
    id.len() <= LONGEST_NAME
        && id.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && id.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

/// Where a secret in the builders' own form has its value.
struct Source {
    id: String,
    file: Option<String>,
    variable: Option<String>,
}

impl Source {
    fn of(text: &str) -> Result<Self, SecretFault> {
        let (mut id, mut kind, mut source, mut variable) = (None, String::new(), None, None);
        for field in fields(text) {
            match field.split_once('=') {
                Some(("id", value)) if is_name(value) => id = Some(value.to_owned()),
                Some(("type", value @ ("file" | "env"))) => value.clone_into(&mut kind),
                Some(("src" | "source", value)) => source = Some(value.to_owned()),
                Some(("env", value)) => variable = Some(value.to_owned()),
                _ => return Err(SecretFault::NoSecret),
            }
        }
        let id = id.ok_or(SecretFault::NoSecret)?;
        if kind == "env" {
            variable = variable.or(source.take());
        }
        Ok(Self { id, file: source, variable })
    }
}

/// The builders' own form: it goes to their command line as it is.
fn reference(text: &str, flag: bool) -> Result<Secret<'_>, SecretFault> {
    let Source { id, file: source, variable } = Source::of(text)?;
    let file = |path: &str| Path::new(path).is_file();
    let set = |name: &str| !name.is_empty() && std::env::var_os(name).is_some();
    match (source, variable) {
        (Some(path), None) if !Path::new(&path).exists() => Err(SecretFault::NoFile),
        (Some(path), None) if !file(&path) => Err(SecretFault::NotFile),
        (_, Some(name)) if environment::is_secret(&name) => Err(SecretFault::Hidden),
        (_, Some(name)) if !set(&name) => Err(SecretFault::NoVariable),
        // Docker looks for a variable and a file of that name. In a variable it is
        // as likely a value whose name is "id".
        (None, None) if !flag || !(set(&id) || file(&id)) => Err(SecretFault::NoSource),
        _ => Ok(Secret::Reference { id, text }),
    }
}

/// Split at commas, but not within quotes.
fn fields(text: &str) -> Vec<String> {
    let (mut fields, mut field, mut quoted) = (Vec::new(), String::new(), false);
    for c in text.chars() {
        match c {
            '"' => quoted = !quoted,
            ',' if !quoted => fields.push(std::mem::take(&mut field)),
            c => field.push(c),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of_line(text: &str) -> Result<Secret<'_>, SecretFault> {
        read(text, false)
    }

    #[test]
    fn a_value_is_taken_as_it_is() {
        for value in ["x", " x ", "a=b=", "a,b", "\"x\"", "-----BEGIN KEY-----\nAAAA=\n-----END KEY-----\n"] {
            assert_eq!(read(&format!("npm={value}"), true), Ok(Secret::Value { id: "npm", value }), "{value}");
        }
    }

    #[test]
    fn what_may_be_the_rest_of_a_value_is_no_secret() {
        for (line, fault) in [
            ("-----END KEY-----", SecretFault::NoSecret),
            ("MIIEvQIBADANBgkqhkiG9w0BAQEFAASC", SecretFault::NoSecret),
            ("abc=", SecretFault::NoValue),
            ("abc==", SecretFault::NoValue),
            ("abc= \t", SecretFault::NoValue),
            ("ab/c+d==", SecretFault::NoSecret),
            ("9bc==x", SecretFault::NoSecret),
            ("\"client\": \"a=b\"", SecretFault::NoSecret),
            ("//registry.npmjs.org/:_authToken=x", SecretFault::NoSecret),
            ("aws_key = x", SecretFault::NoSecret),
            ("  indented=x", SecretFault::NoSecret),
            ("export A=x", SecretFault::NoSecret),
            ("# A=x", SecretFault::NoSecret),
            ("\u{feff}A=x", SecretFault::NoSecret),
            ("=x", SecretFault::NoSecret),
            ("id=x", SecretFault::NoSource),
            ("env=production", SecretFault::NoSecret),
            ("type=x", SecretFault::NoSecret),
            ("id=x,password=y", SecretFault::NoSecret),
            ("id=x,env=NO_SUCH_VARIABLE", SecretFault::NoVariable),
            ("id=x,env=BUILDKIT_OPERATOR_TOKEN", SecretFault::Hidden),
            ("id=x,src=/no/such/file", SecretFault::NoFile),
            ("id=x,src=/", SecretFault::NotFile),
        ] {
            assert_eq!(of_line(line), Err(fault), "{line}");
        }
        let long = format!("{}=x", "a".repeat(64));
        assert_eq!(of_line(&long), Err(SecretFault::NoSecret));
    }

    #[test]
    fn the_variable_may_be_the_path_of_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        std::fs::write(path("secrets"), "npm=x\n").unwrap();
        assert_eq!(file(&format!("{}\n", path("secrets"))).as_deref(), Ok("npm=x\n"));
        assert_eq!(file(&path("typo")), Err(SecretFault::Missing));
        assert_eq!(file("./typo"), Err(SecretFault::Missing));
        assert_eq!(file(&path("")), Err(SecretFault::NotFile));
        for text in ["npm=/x", "hunter2", ""] {
            assert_eq!(file(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn the_builders_own_form_stays() {
        for text in ["id=x,src=Cargo.toml", "type=env,id=x,src=PATH", "id=x,env=PATH", "id=x,\"src=Cargo.toml\""] {
            assert!(matches!(of_line(text), Ok(Secret::Reference { id, .. }) if id == "x"), "{text}");
        }
        assert!(matches!(read("id=PATH", true), Ok(Secret::Reference { .. })), "as Docker has it");
    }

    #[test]
    fn the_value_of_a_reference_is_read_where_the_builder_reads_it() {
        let folder = tempfile::tempdir().unwrap();
        let (file, path) = (folder.path().join("a,b"), std::env::var("PATH").unwrap());
        std::fs::write(&file, "hunter22").unwrap();
        assert_eq!(value(&builder::secret_file("x", &file)), Some(("x".into(), "hunter22".into())));
        for text in ["id=PATH", "id=x,env=PATH", "type=env,id=x,src=PATH"] {
            assert_eq!(value(text).unwrap().1, path, "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_line_of_base64_but_the_first_is_a_secret(bytes in proptest::collection::vec(any::<u8>(), 1..400)) {
            use base64::Engine as _;
            let packed = base64::engine::general_purpose::STANDARD.encode(bytes);
            for length in [64, 76] {
                for line in packed.as_bytes().chunks(length) {
                    prop_assert!(of_line(std::str::from_utf8(line).unwrap()).is_err());
                }
            }
        }
    }
}
