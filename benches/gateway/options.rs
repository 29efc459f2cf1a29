//! The command line and the environment, as values.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::proxy::Kind;

pub(crate) const USAGE: &str = "\
usage: bench-gateway [OPTIONS] EXECUTABLE

Measures the gateway of a bko-install beside its peers. Needs root.

  --quick         one short round of ours, HAProxy and the direct path
  --rounds N      7 by default; memory, syscalls and start take 3 at most
  --only PARTS    of connections,bulk,latency,memory,syscalls,start,tls,netem; all but netem by default
  --proxies LIST  of ours,before,go,haproxy,haproxy-splice,nginx,direct; latency and memory add direct
  --write FILE    replaces what is between <!-- bench-gateway --> and <!-- /bench-gateway -->

  BKO_PREVIOUS=PATH   an earlier bko-install, as the column \"before\"
  BKO_REFERENCE=PATH  the reference's gateway, in place of the Go relay";

/// What can be measured on its own.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Part {
    Connections,
    Bulk,
    Latency,
    Memory,
    Syscalls,
    Start,
    Tls,
    Netem,
}

const PARTS: [(&str, Part); 8] = [
    ("connections", Part::Connections),
    ("bulk", Part::Bulk),
    ("latency", Part::Latency),
    ("memory", Part::Memory),
    ("syscalls", Part::Syscalls),
    ("start", Part::Start),
    ("tls", Part::Tls),
    ("netem", Part::Netem),
];

const KINDS: [(&str, Kind); 7] = [
    ("ours", Kind::Ours),
    ("before", Kind::Before),
    ("go", Kind::Go),
    ("haproxy", Kind::Haproxy),
    ("haproxy-splice", Kind::HaproxySplice),
    ("nginx", Kind::Nginx),
    ("direct", Kind::Direct),
];

pub(crate) struct Options {
    pub(crate) executable: PathBuf,
    pub(crate) previous: Option<PathBuf>,
    pub(crate) reference: Option<PathBuf>,
    pub(crate) write: Option<PathBuf>,
    pub(crate) quick: bool,
    pub(crate) rounds: usize,
    /// In the order of the columns.
    pub(crate) kinds: Vec<Kind>,
    parts: Vec<Part>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let (mut quick, mut rounds, mut parts, mut kinds) = (false, None, None, None);
        let (mut write, mut executable) = (None, None);
        let mut words = arguments.iter().map(String::as_str);
        while let Some(word) = words.next() {
            let (flag, joined) = word.split_once('=').map_or((word, None), |(flag, value)| (flag, Some(value)));
            let mut value = || joined.or_else(|| words.next()).with_context(|| format!("{flag} needs a value"));
            match flag {
                "--quick" => quick = true,
                "--rounds" => rounds = Some(value()?.parse().context("--rounds needs a number")?),
                "--only" => parts = Some(choose(value()?, &PARTS)?),
                "--proxies" => kinds = Some(choose(value()?, &KINDS)?),
                "--write" => write = Some(PathBuf::from(value()?)),
                _ if !word.starts_with('-') && executable.is_none() => executable = Some(file(word.into())?),
                _ => bail!("unexpected argument {word:?}\n\n{USAGE}"),
            }
        }
        let variable = |name| std::env::var_os(name).filter(|path| !path.is_empty()).map(|path| file(path.into()));
        let mut options = Self {
            executable: executable.with_context(|| format!("no executable is named\n\n{USAGE}"))?,
            previous: variable("BKO_PREVIOUS").transpose()?,
            reference: variable("BKO_REFERENCE").transpose()?,
            write,
            quick,
            rounds: rounds.unwrap_or(if quick { 1 } else { 7 }),
            kinds: Vec::new(),
            parts: parts.unwrap_or_else(|| PARTS.iter().map(|part| part.1).filter(|p| *p != Part::Netem).collect()),
        };
        ensure!(options.rounds > 0, "--rounds needs at least 1");
        options.kinds = KINDS.iter().map(|kind| kind.1).filter(|kind| options.wants(*kind, kinds.as_deref())).collect();
        Ok(options)
    }

    fn wants(&self, kind: Kind, named: Option<&[Kind]>) -> bool {
        match (kind, named) {
            (Kind::Direct, _) if self.has(Part::Latency) || self.has(Part::Memory) => true,
            (_, Some(named)) => named.contains(&kind),
            _ if self.parts == [Part::Netem] => kind == Kind::Ours,
            _ if self.quick => matches!(kind, Kind::Ours | Kind::Haproxy | Kind::Direct),
            _ => kind != Kind::Before || self.previous.is_some(),
        }
    }

    pub(crate) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    /// Rounds of the parts that need a fresh process for each figure.
    pub(crate) fn few_rounds(&self) -> usize {
        self.rounds.min(3)
    }

    /// How long one measurement lasts. A full run has over 900 of them.
    pub(crate) fn span(&self) -> Duration {
        Duration::from_millis(if self.quick { 100 } else { 300 })
    }
}

fn choose<T: Copy>(list: &str, known: &[(&str, T)]) -> Result<Vec<T>> {
    let find = |name| known.iter().find(|entry| entry.0 == name).map(|entry| entry.1);
    list.split(',').map(|name| find(name).with_context(|| format!("{name:?} is not known\n\n{USAGE}"))).collect()
}

fn file(path: PathBuf) -> Result<PathBuf> {
    path.canonicalize().with_context(|| format!("find {path:?}"))
}
