//! Flags of `docker build` that only the builder cares for. Pure.

use std::ffi::OsString;

use super::{Command, Unsupported, csv, is_remote, words};

/// One flag of `docker buildx build` or `bake`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flag {
    /// Its long name, without dashes.
    pub name: &'static str,
    /// Its value; a switch has none.
    pub value: Option<String>,
}

impl Flag {
    /// One for each value.
    pub fn each<'a>(name: &'static str, values: impl IntoIterator<Item = &'a String>) -> Vec<Self> {
        values.into_iter().map(|value| Self { name, value: Some(value.clone()) }).collect()
    }

    /// One if the switch is on.
    pub fn switch(name: &'static str, on: bool) -> Vec<Self> {
        on.then_some(Self { name, value: None }).into_iter().collect()
    }

    pub(super) fn for_buildx(&self) -> OsString {
        match &self.value {
            Some(value) => format!("--{}={value}", self.name).into(),
            None => format!("--{}", self.name).into(),
        }
    }
}

/// The same as options of the Dockerfile frontend.
pub(super) fn for_buildctl(flags: &[Flag]) -> Result<Command, Unsupported> {
    let mut command = Command::new();
    // The frontend takes each of these once, as a list.
    let (mut hosts, mut stages, mut ulimits) = (Vec::new(), Vec::new(), Vec::new());
    let mut say = |flag: &str, value: &str| command.extend(words(&[flag, value]));
    for flag in flags {
        match (flag.name, flag.value.as_deref().unwrap_or_default()) {
            ("pull", _) => say("--opt", "image-resolve-mode=pull"),
            ("allow", what) => say("--allow", what),
            ("network", "default") => {}
            ("network", "none") => say("--opt", "force-network-mode=none"),
            ("network", "host") => {
                say("--opt", "force-network-mode=host");
                say("--allow", "network.host");
            }
            ("cgroup-parent", parent) => say("--opt", &format!("cgroup-parent={parent}")),
            ("no-cache-filter", stage) if !stage.is_empty() => stages.push(stage.to_owned()),
            ("no-cache-filter", _) => {}
            ("ulimit", limit) => ulimits.push(csv(limit)),
            ("add-host", all) => hosts.extend(all.split(',').map(host)),
            ("build-context", named) => match named.split_once('=') {
                Some((name, url)) if is_remote(url) || url.starts_with("docker-image://") => {
                    say("--opt", &format!("context:{name}={url}"));
                }
                Some((name, folder)) if !folder.contains("://") => {
                    // Its own name could be that of the build's context.
                    let local = format!("named-{}", hex::encode(name));
                    say("--local", &format!("{local}={folder}"));
                    say("--opt", &format!("context:{name}=local:{local}"));
                }
                _ => return Err(Unsupported::Flag(flag.name)),
            },
            (name, _) => return Err(Unsupported::Flag(name)),
        }
    }
    for (option, list) in [("add-hosts", hosts), ("no-cache", stages), ("ulimit", ulimits)] {
        if !list.is_empty() {
            say("--opt", &format!("{option}={}", list.join(",")));
        }
    }
    Ok(command)
}

/// `HOST=ADDRESS`, from that or from `HOST:ADDRESS`.
fn host(given: &str) -> String {
    let (name, address) = given.split_once('=').or_else(|| given.split_once(':')).unwrap_or((given, ""));
    format!("{name}={}", address.trim_matches(['[', ']']))
}
