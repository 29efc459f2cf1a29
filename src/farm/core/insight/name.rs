//! What the name of a vertex says. The name itself is not kept, because it may hold a secret. Pure.

pub(super) use bko_base::buildkit::Kind;
use sha2::{Digest as _, Sha256};

/// Longest label of a step, in characters.
const LABEL: usize = 100;

/// The instructions of a Dockerfile that make steps.
const INSTRUCTIONS: [&str; 9] = ["RUN", "COPY", "ADD", "FROM", "WORKDIR", "ONBUILD", "USER", "HEALTHCHECK", "VOLUME"];

/// Name prefixes of BuildKit's own steps. The rest of a name may come from the user.
const OWN: [&str; 9] = [
    "exporting to",
    "exporting cache",
    "exporting layers",
    "exporting",
    "importing cache manifest",
    "pushing",
    "sending tarball",
    "inferring cache",
    "resolve image config",
];

#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) kind: Kind,
    /// Hash of the whole name.
    pub(super) exact: [u8; 32],
    /// Hash of the name without `i/n`, which changes when another step is added.
    pub(super) unnumbered: [u8; 32],
    /// Hash of the platform and the command. The name of a stage is no part of BuildKit's cache key.
    pub(super) command: [u8; 32],
    /// For a `FROM`, the hash of its platform and stage, which stays when the image changes.
    pub(super) base_of: Option<[u8; 32]>,
    pub(super) label: Option<String>,
    /// Whether it is a `RUN` that reads files of the context or of another stage.
    pub(super) mounts_files: bool,
}

impl Name {
    pub(super) fn new(name: &str, has_inputs: bool) -> Self {
        let (place, command) = name.strip_prefix('[').and_then(|rest| rest.split_once("] ")).unwrap_or(("", name));
        let mut words: Vec<_> = place.split_whitespace().collect();
        words.pop_if(|word| is_position(word));
        let unnumbered = Sha256::digest(format!("[{}] {command}", words.join(" "))).into();
        let platform = words.first().copied().filter(|word| word.contains('/')).unwrap_or_default();
        Self {
            kind: Kind::of(name, has_inputs),
            exact: Sha256::digest(name).into(),
            unnumbered,
            command: Sha256::digest(format!("[{platform}] {command}")).into(),
            base_of: command.starts_with("FROM ").then(|| Sha256::digest(words.join(" ")).into()),
            label: label(name),
            mounts_files: mounts_files(command),
        }
    }

    pub(super) fn copies(&self) -> bool {
        self.label.as_ref().is_some_and(|label| label.ends_with("] COPY") || label.ends_with("] ADD"))
    }

    /// Whether the step belongs to one of these comma-separated stages. An empty list means all.
    pub(super) fn is_in(&self, stages: &str) -> bool {
        let place = self.label.as_deref().and_then(|label| label.strip_prefix('[')?.split(']').next());
        let stage = place.and_then(|place| place.split_whitespace().nth_back(1));
        // A Dockerfile with a single stage does not name it.
        stages.is_empty() || stage.is_none_or(|stage| stages.split(',').any(|name| name.eq_ignore_ascii_case(stage)))
    }
}

/// A mount without a type is a bind mount. The other types are no part of the cache's key.
fn mounts_files(command: &str) -> bool {
    let words = command.strip_prefix("RUN ").unwrap_or_default().split_whitespace();
    let mut mounts = words.take_while(|word| word.starts_with("--")).filter_map(|flag| flag.strip_prefix("--mount="));
    mounts.any(|mount| {
        let kind = mount.split([',', '"', '\'']).find_map(|field| field.strip_prefix("type="));
        kind.is_none_or(|kind| kind.eq_ignore_ascii_case("bind"))
    })
}

fn is_position(word: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    word.split_once('/').is_some_and(|(i, n)| is_number(i) && is_number(n))
}

/// A step without its command, which may hold secrets: its place and its instruction, as in
/// `[build 2/5] RUN`. `None` where neither can be separated from the user's text.
pub fn label(name: &str) -> Option<String> {
    if let Some(own) = OWN.into_iter().find(|own| name.starts_with(own)) {
        return Some(own.to_owned());
    }
    let (place, rest) = name.strip_prefix('[')?.split_once("] ")?;
    if place == "internal" {
        return Some("[internal]".to_owned());
    }
    let (_, number) = place.rsplit_once(' ').unwrap_or(("", place));
    let word = rest.split_whitespace().next()?;
    let instruction = INSTRUCTIONS.into_iter().find(|instruction| *instruction == word)?;
    (is_position(number) && place.chars().count() <= LABEL).then(|| format!("[{place}] {instruction}"))
}
