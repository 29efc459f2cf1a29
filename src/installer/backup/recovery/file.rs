//! The text of a recovery file. IO: reads one.
//!
//! Every line but the key is a comment, so `age -i` takes the file. Its fields are words of the form `name=value`,
//! which survive a password manager that indents or joins lines.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_backup::local::Coverage;
use bko_backup::{Addressing, Identity, MARKER, S3Flags};
use bko_base::error::{Failure, hinted, usage};

use crate::family::is_place;

/// The version that this executable writes, and the newest that it reads.
const FORMAT: u32 = 1;
const KEY_PREFIX: &str = "AGE-SECRET-KEY-";
/// The longest value of one `authorities=` word.
const LINE_CHARS: usize = 76;
const COPY_AGAIN: &str = "copy the whole file again, as `bko-install cluster recovery-file` wrote it";

const INTRODUCTION: &str = "\
# Recovery file of bko-install. Keep it away from the server, such as in a password manager.
# Whoever has this file and the backups can read all data. Without it, nobody can restore them.
#
";
const FROM_BUCKET: &str = "\
# To restore on a new server, export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of the bucket, and run:
";
const FROM_FOLDER: &str = "\
# To restore on a new server, mount or copy the folder below to the same path, and run:
";
const COMMANDS: &str = "\
#   bko-install cluster setup --restore THIS_FILE
# On an empty Kubernetes cluster, run instead:
#   bko-install cluster restore --recovery-file THIS_FILE
#
";

/// The key of an installation's backups, and where they are. It never has the bucket's key.
#[derive(Clone, Debug)]
pub struct RecoveryFile {
    /// The private key.
    pub identity: Identity,
    /// The value `backup.url`.
    pub location: String,
    /// The S3 server; empty for Amazon's.
    pub endpoint: String,
    /// The bucket's region.
    pub region: String,
    /// Where the bucket's name goes in a URL.
    pub addressing: String,
    /// The S3 server's own authorities in PEM, if it has any.
    pub ca_bundle: String,
}

impl RecoveryFile {
    /// Reads a file, or standard input for `-`. No error quotes its text.
    ///
    /// # Errors
    /// Exit code 2 if it cannot be read, or is not a whole recovery file.
    #[expect(clippy::disallowed_methods, reason = "reads the file that a flag names")]
    pub fn read(path: &Path) -> Result<Self, Failure> {
        if path.to_string_lossy().contains(KEY_PREFIX) {
            return Err(usage("a private key was given in place of a file").hint("pass the recovery file's path"));
        }
        let bytes = if path == Path::new("-") {
            bko_runtime::file::read_from(std::io::stdin())
        } else {
            bko_runtime::file::read(path)
        };
        let parsed = bytes.map_err(Into::into).and_then(|bytes| Self::parse(&bko_base::text::decode_lossy(&bytes)));
        let parsed = parsed.with_context(|| format!("cannot use the recovery file {path:?}"));
        parsed.map_err(|error| Failure::new(bko_base::error::Code::Usage, error))
    }

    fn parse(text: &str) -> Result<Self> {
        let (mut fields, mut key) = (BTreeMap::<&str, String>::new(), None);
        for word in text.split_whitespace().map(|word| word.trim_matches(['#', '"', '\u{feff}', '\u{200b}'])) {
            match word.split_once('=') {
                Some(("authorities", part)) => fields.entry("authorities").or_default().push_str(part),
                Some((name, value)) => {
                    let is_first = fields.insert(name, value.to_owned()).is_none();
                    ensure!(
                        is_first || name != "bko-recovery-format",
                        hinted("it holds several recovery files", "keep one")
                    );
                }
                None if word.starts_with(KEY_PREFIX) => key = Some(word),
                None => {}
            }
        }
        let mut field = |name: &str| fields.remove(name).unwrap_or_default();
        match field("bko-recovery-format").parse::<u32>() {
            Ok(FORMAT) => {}
            Ok(2..) => bail!(hinted("it was written by a later release", "use that release, or a later one")),
            _ if key.is_some() => {
                let hint = "pass it to `bko-install cluster restore` as --identity, and the location as --from";
                bail!(hinted("it has only a private key", hint))
            }
            _ => bail!(hinted("it is not a recovery file", "pass the file that `cluster recovery-file` wrote")),
        }
        let key = key.ok_or_else(|| hinted("its last line, which has the key, is missing", COPY_AGAIN))?;
        let identity = Identity::parse(key).ok().and_then(|mut keys| keys.pop());
        let identity = identity.ok_or_else(|| hinted("its key is cut off or mistyped", COPY_AGAIN))?;
        let location = field("location");
        ensure!(is_place(&location), hinted("its location is missing or damaged", COPY_AGAIN));
        let ca_bundle = STANDARD.decode(field("authorities")).ok().and_then(|pem| String::from_utf8(pem).ok());
        let ca_bundle = ca_bundle.ok_or_else(|| hinted("its certificate authorities are damaged", COPY_AGAIN))?;
        let (endpoint, region, addressing) = (field("endpoint"), field("region"), field("addressing"));
        Ok(Self { identity, location, endpoint, region, addressing, ca_bundle })
    }

    pub(super) fn text(&self) -> String {
        let is_bucket = self.location.starts_with("s3://");
        let (format, authorities) = (FORMAT.to_string(), STANDARD.encode(&self.ca_bundle));
        let mut fields = vec![("bko-recovery-format", format.as_str()), ("location", self.location.as_str())];
        if is_bucket {
            fields.extend([
                ("endpoint", &*self.endpoint),
                ("region", &*self.region),
                ("addressing", &*self.addressing),
            ]);
            let lines = authorities.as_bytes().chunks(LINE_CHARS).filter_map(|line| std::str::from_utf8(line).ok());
            fields.extend(lines.map(|line| ("authorities", line)));
        }
        fields.retain(|(_, value)| !value.is_empty());
        let fields = Vec::from_iter(fields.iter().map(|(name, value)| format!("# {name}={value}"))).join("\n");
        let (how, key) = (if is_bucket { FROM_BUCKET } else { FROM_FOLDER }, self.identity.expose());
        format!("{INTRODUCTION}{how}{COMMANDS}{fields}\n{key}\n")
    }

    /// How to reach its bucket. What `given` says takes precedence.
    pub fn s3_flags(&self, given: &S3Flags) -> S3Flags {
        let or_own = |flag: &Option<String>, own: &str| flag.clone().or_else(|| (!own.is_empty()).then(|| own.into()));
        let mut flags = given.clone();
        flags.s3_endpoint = or_own(&given.s3_endpoint, &self.endpoint);
        flags.s3_region = or_own(&given.s3_region, &self.region);
        flags.s3_ca_bundle = or_own(&given.s3_ca_bundle, &self.ca_bundle);
        if matches!(given.s3_addressing, Addressing::Auto) {
            flags.s3_addressing = Addressing::named(&self.addressing);
        }
        flags
    }

    /// Fails if its location is a folder that this machine does not have.
    ///
    /// # Errors
    /// Exit code 2, with what to do instead.
    pub fn require_folder(&self) -> Result<(), Failure> {
        let folder = &self.location;
        // Any other error is reported by the first read, with its cause.
        if !folder.starts_with('/') || !matches!(Path::new(folder).join(MARKER).try_exists(), Ok(false)) {
            return Ok(());
        }
        let (error, remedy) = match Coverage::of(folder) {
            Coverage::OwnDisk => (
                format!("the recovery file names {folder} on the old server's own disk, and this machine lacks it"),
                "copy that folder here from the old disk or a snapshot of it, with `rsync -a`",
            ),
            _ => {
                (format!("the recovery file names the folder {folder}, which is not mounted"), "mount it at that path")
            }
        };
        Err(usage(error).hint(format!(
            "{remedy}; if the backups have moved since, the file's key still opens them: run `bko-install cluster \
             restore --recovery-file FILE --from LOCATION`"
        )))
    }
}

#[cfg(test)]
mod tests {
    use bko_base::error::one_line;

    use super::*;

    /// Every later release must read this file.
    const FORMAT_1: &str = include_str!("format-1.txt");

    fn refusal(text: &str) -> String {
        one_line(&RecoveryFile::parse(text).unwrap_err())
    }

    #[test]
    fn format_1_is_read_and_written_and_is_a_file_of_identities() {
        let file = RecoveryFile::parse(FORMAT_1).unwrap();
        let flags = file.s3_flags(&S3Flags { s3_region: Some("given".into()), ..S3Flags::default() });
        assert_eq!((&*file.location, &*file.region), ("s3://acme-backups/prod", "eu-central-1"));
        assert_eq!([flags.s3_endpoint.unwrap(), flags.s3_region.unwrap()], ["https://s3.example.com", "given"]);
        assert!(matches!(flags.s3_addressing, Addressing::Virtual) && file.ca_bundle.ends_with("CERTIFICATE-----\n"));
        assert_eq!(file.identity.expose(), Identity::derive(&[0x42; 32]).expose());
        assert_eq!(file.text(), FORMAT_1);
        assert_eq!(Identity::parse(FORMAT_1).unwrap()[0].expose(), file.identity.expose());
    }

    #[test]
    fn it_survives_editors_and_password_managers() {
        for text in [
            format!("\u{feff}{}\r\n\r\n", FORMAT_1.replace('\n', "\r\n")),
            FORMAT_1.replace('\n', " "),
            FORMAT_1.replace(' ', "\u{a0}").replace('\n', "\n\n\t"),
            format!("\"{}\"", FORMAT_1.trim_end()),
        ] {
            assert_eq!(RecoveryFile::parse(&text).unwrap().text(), FORMAT_1);
        }
    }

    #[test]
    fn a_wrong_file_is_named_and_never_quoted() {
        let key = FORMAT_1.lines().last().unwrap();
        for (text, said) in [
            ("apiVersion: v1".to_owned(), "not a recovery file"),
            (key.to_owned(), "cluster restore` as --identity"),
            (FORMAT_1.replace("format=1", "format=2"), "later release"),
            (FORMAT_1.replace(key, ""), "is missing"),
            (FORMAT_1.replace(key, &key[..60]), "cut off"),
            (FORMAT_1.replace("location=", ""), "location is missing"),
            (FORMAT_1.repeat(2), "several"),
        ] {
            let error = refusal(&text);
            assert!(error.contains(said) && !error.contains(KEY_PREFIX), "{error}");
        }
    }
}
