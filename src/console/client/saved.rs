//! Which console is asked, and as whom: by the environment, or by the saved sign-in. IO: variables, one private file.
#![expect(clippy::disallowed_methods, reason = "a token must not be a flag, which other users of a machine can see")]

use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use bko_base::error::{Reason, because};
use bko_base::{pem, text};
use serde::{Deserialize, Serialize};

use crate::Outcome;
use crate::address::Address;
use crate::client::Client;
use crate::error::{failed, usage};

/// Of the file's form.
const VERSION: u32 = 1;

/// What `login` saves.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SignIn {
    version: u32,
    /// The only place that the token is sent to.
    pub(crate) url: Address,
    token: String,
    /// Further authorities, in PEM.
    #[serde(default)]
    pub(crate) authorities: String,
}

/// The console of `SHPYRD_URL` and `SHPYRD_TOKEN`, else that of the saved sign-in, else none.
///
/// # Errors
/// When one of them is there, but incomplete or wrong.
pub fn find() -> Outcome<Option<Client>> {
    match (named_url()?, variable("SHPYRD_TOKEN")) {
        (Some(url), Some(token)) => {
            let client = Client::new(url, named_authorities()?.unwrap_or_default().as_bytes())?;
            let hint = "set SHPYRD_TOKEN to a valid token, or unset it and sign in with `bko-install login`";
            client.with_hint(hint).with_token(&token).map(Some).map_err(|failure| failure.hint(hint))
        }
        (None, Some(_)) => Err(usage("SHPYRD_TOKEN is set, but SHPYRD_URL is not")
            .hint("set SHPYRD_URL to the console that issued the token, or unset SHPYRD_TOKEN")),
        (url, None) => match (SignIn::read()?.filter(|saved| url.as_ref().is_none_or(|url| *url == saved.url)), url) {
            (Some(saved), _) => saved.client().map(Some),
            (None, Some(url)) => {
                let error = format!("you are not signed in at {url}, which is set in SHPYRD_URL");
                let hint = format!("sign in with `bko-install login {url}`, or set SHPYRD_TOKEN");
                Err(because(Reason::Unauthenticated, error).hint(hint))
            }
            (None, None) => Ok(None),
        },
    }
}

pub(crate) fn named_url() -> Outcome<Option<Address>> {
    variable("SHPYRD_URL").map(|url| url.parse().map_err(|why| usage(format!("SHPYRD_URL: {why}")))).transpose()
}

pub(crate) fn named_authorities() -> Outcome<Option<String>> {
    let read =
        |file: String| authorities(file.as_ref()).map_err(|failure| failure.hint("this file is set in SHPYRD_CA_FILE"));
    variable("SHPYRD_CA_FILE").map(read).transpose()
}

/// An empty one is not set, as CI systems pass a secret that they lack.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()).filter(|value| !value.is_empty())
}

/// The certificates in a file, without a key that may stand beside them.
pub(crate) fn authorities(file: &Path) -> Outcome<String> {
    let bytes = bko_runtime::file::read(file).map_err(|error| usage(format!("cannot read {file:?}: {error}")))?;
    let blocks = pem::parse(&bytes).ok_or_else(|| usage(format!("{file:?} is damaged or truncated")))?;
    let certificates = blocks.iter().filter(|block| block.tag() == pem::CERTIFICATE);
    let found: String = certificates.map(|block| pem::encode(pem::CERTIFICATE, block.contents())).collect();
    if found.is_empty() { Err(usage(format!("{file:?} contains no PEM certificate"))) } else { Ok(found) }
}

/// Where the sign-in is saved, if there is a configuration folder.
pub fn path() -> Option<PathBuf> {
    let folder = |name| std::env::var_os(name).map(PathBuf::from).filter(|folder| folder.is_absolute());
    Some(folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")))?.join("bko-install/sign-in.json"))
}

impl SignIn {
    pub(crate) fn new(url: Address, token: String, authorities: String) -> Self {
        Self { version: VERSION, url, token, authorities }
    }

    pub(crate) fn client(self) -> Outcome<Client> {
        Client::new(self.url, named_authorities()?.unwrap_or(self.authorities).as_bytes())?.with_token(&self.token)
    }

    /// The file is replaced at once, and only its owner can ever read it.
    pub(crate) fn write(&self) -> Outcome {
        let path = path().ok_or_else(|| {
            failed("cannot find a configuration folder in which to save the sign-in")
                .hint("set HOME or XDG_CONFIG_HOME")
        })?;
        let write = || -> io::Result<()> {
            let folder = path.parent().unwrap_or(&path);
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.as_file().sync_all()?;
            file.persist(&path).map(drop).map_err(io::Error::from)
        };
        write().map_err(|error| failed(format!("cannot write the sign-in {path:?}: {error}")))
    }

    /// Whether there was one.
    pub(crate) fn delete() -> Outcome<bool> {
        let Some(path) = path().filter(|path| path.exists()) else { return Ok(false) };
        std::fs::remove_file(&path).map_err(|error| failed(format!("cannot delete the sign-in {path:?}: {error}")))?;
        Ok(true)
    }

    pub(crate) fn read() -> Outcome<Option<Self>> {
        // A home that cannot be entered, as in many containers, holds none.
        let Some(path) = path().filter(|path| path.exists()) else { return Ok(None) };
        let read = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| error.to_string()).and_then(|bytes| Self::parse(&bytes)),
        };
        read.map(Some).map_err(|why| {
            failed(format!("cannot read the sign-in {path:?}: {why}"))
                .hint("replace it with `bko-install login URL`, or delete it with `bko-install logout`")
        })
    }

    /// The parser's messages are left out, since they may quote the token.
    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let text = text::decode(bytes).map_err(|error| error.to_string())?;
        let value: serde_json::Value = serde_json::from_str(&text).map_err(|_| "the file is not valid JSON")?;
        match value["version"].as_u64() {
            Some(version) if version > VERSION.into() => {
                Err(format!("the file has format version {version}, which needs a newer bko-install"))
            }
            _ => bko_base::json::from_value(&value).map_err(|_| "the file is damaged".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_skipped() {
        let saved = format!(r#"{}{{"version":1,"url":"https://example.com","token":"t"}}"#, text::MARK);
        assert_eq!(SignIn::parse(saved.as_bytes()).unwrap().token, "t");
    }

    #[test]
    fn a_file_that_cannot_be_used_is_named_without_its_token() {
        let why = |text: &str| SignIn::parse(text.as_bytes()).err();
        assert_eq!(why(r#"{"version":1,"url":"https://example.com","token":"t"}"#), None);
        assert_eq!(
            why(r#"{"version":2,"all":[]}"#).unwrap(),
            "the file has format version 2, which needs a newer bko-install"
        );
        assert_eq!(why(r#"{"version":1,"url":"http://example.com","token":"t"}"#).unwrap(), "the file is damaged");
        assert_eq!(why(r#"{"version":"shp_a_b"}"#).unwrap(), "the file is damaged");
    }
}
