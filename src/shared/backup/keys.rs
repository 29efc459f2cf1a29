//! The keys of age, and streams under them. IO: a file of identities.
#![allow(deprecated, reason = "the age of distributions makes and opens only X25519")]

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek as _, Write};
use std::path::Path;
use std::str::FromStr;

use age::secrecy::ExposeSecret as _;
use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, x25519 as native};
use anyhow::{Context as _, anyhow, bail, ensure};
use bko_base::error::hinted;
use bko_base::printable;

/// What a private key begins with, before Bech32's separator.
const PREFIX: &str = "age-secret-key-";
/// The command that makes such a key.
const KEYGEN: &str = "age-keygen";

/// The longest file of identities, in bytes.
const LONGEST: u64 = 1 << 20;

/// A public key: `age1…`.
#[derive(Clone, Debug)]
pub struct Recipient(native::Recipient);

impl FromStr for Recipient {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        ensure!(
            !text.to_ascii_uppercase().contains("AGE-SECRET-KEY-"),
            hinted("a private key was given as a recipient", "pass its public key, which `age-keygen -y FILE` prints")
        );
        text.trim().parse().map(Self).map_err(|reason| {
            let shown = printable::line(text, 16);
            anyhow!(hinted(
                format!("the recipient that begins with {shown:?} is not an age public key: {reason}"),
                &format!(
                    "pass the `age1…` key that `{KEYGEN} -o FILE` prints; post-quantum, SSH and plugin keys are \
                         not supported"
                )
            ))
        })
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl Recipient {
    /// Reads keys that commas or white space separate. `#` begins a comment.
    pub fn parse_list(text: &str) -> anyhow::Result<Vec<Self>> {
        let lines = text.lines().filter_map(|line| line.split('#').next());
        let words = lines.flat_map(|line| line.split([',', ' ', '\t']));
        words.filter(|word| !word.is_empty()).map(str::parse).collect()
    }
}

/// A private key.
#[derive(Clone)]
pub struct Identity(native::Identity);

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity of {}", self.recipient())
    }
}

impl Identity {
    /// The key that consists of these bytes, which must be secret and uniformly random.
    #[expect(clippy::expect_used, reason = "any 32 bytes are a key")]
    pub fn derive(secret: &[u8; 32]) -> Self {
        Self(bech32(PREFIX, secret).to_ascii_uppercase().parse().expect("32 bytes in Bech32"))
    }

    /// As [`derive`](Self::derive), from 64 hexadecimal digits. No error quotes them.
    pub fn from_hex(digits: &str) -> anyhow::Result<Self> {
        let mut secret = [0; 32];
        hex::decode_to_slice(digits, &mut secret).ok().context("the key is not 64 digits")?;
        Ok(Self::derive(&secret))
    }

    /// Reads one key or more, as `age-keygen` writes them. No error quotes the text.
    pub fn parse(text: &str) -> anyhow::Result<Vec<Self>> {
        let hint = format!("pass the file that `{KEYGEN} -o FILE` wrote, without a passphrase");
        let mut identities = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            match line.parse() {
                Ok(identity) => identities.push(Self(identity)),
                Err(_) if line.is_empty() || line.starts_with('#') => {}
                Err(_) if line.starts_with("age1") => bail!(hinted(format!("line {number} is a public key"), &hint)),
                Err(_) => bail!(hinted(format!("line {number} is not an age private key"), &hint)),
            }
        }
        ensure!(!identities.is_empty(), hinted("the file contains no private key", &hint));
        Ok(identities)
    }

    /// Reads a file of keys, or standard input for `-`.
    pub fn read(path: &Path) -> anyhow::Result<Vec<Self>> {
        let read = || {
            let input: Box<dyn Read> =
                if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
            let mut bytes = Vec::new();
            input.take(LONGEST + 1).read_to_end(&mut bytes)?;
            ensure!(bytes.len() as u64 <= LONGEST, "the file is larger than 1 MiB");
            Self::parse(&bko_base::text::decode_lossy(&bytes))
        };
        ensure!(
            !path.to_string_lossy().contains("AGE-SECRET-KEY-"),
            hinted(
                "a private key was given in place of a file",
                "pass the file that contains the key, or `-` for standard input"
            )
        );
        read().with_context(|| format!("cannot read the identity in {path:?}"))
    }

    /// The public key.
    pub fn recipient(&self) -> Recipient {
        Recipient(self.0.to_public())
    }

    /// The key as `AGE-SECRET-KEY-…`, for a Secret or a private file.
    pub fn expose(&self) -> String {
        self.0.to_string().expose_secret().to_owned()
    }
}

/// BIP 173. The library makes a key from its text only.
fn bech32(prefix: &str, bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 32] = b"qpzry9x8gf2tvdw0s3jn54khce6mua7l";
    const GENERATOR: [u32; 5] = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3];
    let bit = |at: usize| bytes.get(at / 8).map_or(0, |byte| (byte >> (7 - at % 8)) & 1);
    let group = |number: usize| (0..5).fold(0, |value, at| (value << 1) | bit(number * 5 + at));
    let data: Vec<u8> = (0..(bytes.len() * 8).div_ceil(5)).map(group).collect();
    let expanded = prefix.bytes().map(|c| c >> 5).chain([0]).chain(prefix.bytes().map(|c| c & 31));
    let step = |sum: u32, value: u8| {
        let shifted = ((sum & 0x1ff_ffff) << 5) ^ u32::from(value);
        (0..5).filter(|at| (sum >> (25 + at)) & 1 == 1).fold(shifted, |next, at: usize| next ^ GENERATOR[at])
    };
    let sum = expanded.chain(data.iter().copied()).chain([0; 6]).fold(1, step) ^ 1;
    let checksum = (0..6).rev().map(|at| (sum >> (5 * at)) as u8 & 31);
    let text: String = data.into_iter().chain(checksum).map(|value| char::from(ALPHABET[usize::from(value)])).collect();
    format!("{prefix}1{text}")
}

/// Encrypts what is written. Without `finish`, the output is a truncated file.
pub fn encrypt<W: Write>(recipients: &[Recipient], output: W) -> anyhow::Result<StreamWriter<W>> {
    ensure!(
        !recipients.is_empty(),
        hinted(
            "a backup needs a recipient",
            &format!("create a key with `{KEYGEN} -o FILE`, and pass the `age1…` key that it prints")
        )
    );
    let recipients = recipients.iter().map(|recipient| &recipient.0 as &dyn age::Recipient);
    Ok(age::Encryptor::with_recipients(recipients)?.wrap_output(output)?)
}

/// Decrypts what is read. Only a read that reaches the end without an error shows that nothing was cut off.
pub fn decrypt<R: Read>(identities: &[Identity], input: R) -> anyhow::Result<impl Read + use<R>> {
    let keys = identities.iter().map(|identity| &identity.0 as &dyn age::Identity);
    match age::Decryptor::new(input).and_then(|file| file.decrypt(keys)) {
        Ok(plain) => Ok(Plain(plain)),
        Err(DecryptError::NoMatchingKeys) => {
            let tried: Vec<_> = identities.iter().map(|identity| identity.recipient().to_string()).collect();
            bail!(hinted(
                format!("the backup was not encrypted to {}", tried.join(" or ")),
                "pass the private key of one of the recipients that the backup was created with"
            ))
        }
        Err(DecryptError::Io(error)) => Err(explain(error).into()),
        Err(_) => bail!(hinted("the file is not encrypted with age, or its header is damaged", OTHER)),
    }
}

/// A temporary file under a key that only this process has. What a disk keeps of it tells nothing.
pub(crate) struct Scratch {
    key: native::Identity,
    writer: StreamWriter<File>,
}

impl Scratch {
    pub(crate) fn new(file: File) -> anyhow::Result<Self> {
        let key = native::Identity::generate();
        Ok(Self { writer: encrypt(&[Recipient(key.to_public())], file)?, key })
    }

    /// What was written, to be read at any position.
    pub(crate) fn finish(self) -> anyhow::Result<StreamReader<File>> {
        let mut file = self.writer.finish()?;
        file.rewind()?;
        Ok(age::Decryptor::new(file)?.decrypt([&self.key as &dyn age::Identity].into_iter())?)
    }
}

impl Write for Scratch {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

const OTHER: &str = "copy the file again, or use another backup";

struct Plain<R>(R);

impl<R: Read> Read for Plain<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(explain)
    }
}

fn explain(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData => {
            io::Error::other(hinted("the file is truncated or damaged", OTHER).line())
        }
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scratch_file_shows_nothing_and_is_read_in_any_order() {
        // It ends with a full chunk of age.
        let plain: Vec<u8> = (0..16_384).flat_map(|number| format!("key{number:05}").into_bytes()).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut scratch = Scratch::new(file.reopen().unwrap()).unwrap();
        scratch.write_all(&plain).unwrap();
        let (mut reader, mut stored) = (scratch.finish().unwrap(), Vec::new());
        file.reopen().unwrap().read_to_end(&mut stored).unwrap();
        assert!(stored.len() > plain.len() && !String::from_utf8_lossy(&stored).contains("key0"));
        for at in [plain.len() - 8, 0, 65_536, 65_532, plain.len() - 8, 65_536] {
            let mut read = [0; 8];
            reader.seek(io::SeekFrom::Start(at as u64)).unwrap();
            reader.read_exact(&mut read).unwrap();
            assert_eq!(read, plain[at..at + 8]);
        }
    }
}
