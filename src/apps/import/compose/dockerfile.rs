//! A Dockerfile → what it says about the image of each stage. Pure.

use std::collections::BTreeMap;

use super::super::amounts;
use super::interpolation::{closing, split_name};

/// Later stages, copies and longer values are not read. Each stage repeats those that it begins with.
const MOST_STAGES: usize = 100;
const MOST_COPIES: usize = 500;
const LONGEST_VALUE: usize = 4096;

/// A file or a folder of the build's context that goes into an image.
#[derive(Clone, PartialEq)]
pub(super) struct Copied {
    /// Its path in the context, without `./`. That of the whole context is empty.
    pub(super) source: String,
    /// Where the instruction puts it, with a `/` at the end if that is surely a folder. None if only a result of it
    /// arrives, as from an earlier stage.
    pub(super) target: Option<String>,
}

/// A stage, with all that it has from the stages that it begins with.
#[derive(Clone, Default)]
pub(super) struct Stage {
    pub(super) name: String,
    /// The pulled image that it begins with.
    pub(super) base: String,
    pub(super) user: Option<String>,
    pub(super) ports: Vec<u16>,
    pub(super) volumes: Vec<String>,
    pub(super) entrypoint: String,
    pub(super) command: String,
    pub(super) copies: Vec<Copied>,
    /// Its `WORKDIR`, which is empty if it names none.
    pub(super) folder: String,
    variables: BTreeMap<String, String>,
}

/// Its instructions, each on one line.
fn instructions(text: &str) -> Vec<String> {
    let (mut all, mut current, mut document_end) = (Vec::new(), String::new(), None::<String>);
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(end) = &document_end {
            document_end = document_end.clone().filter(|_| line != end);
            continue;
        }
        current.extend([line.trim_end_matches('\\'), " "]);
        if !line.ends_with('\\') {
            let marker = current.split_whitespace().find_map(|word| word.strip_prefix("<<"));
            let marker = marker.map(|word| word.trim_matches(['-', '"', '\'']).to_owned());
            document_end = marker.filter(|word| word.starts_with(|first: char| first.is_ascii_alphabetic()));
            all.push(std::mem::take(&mut current));
        }
    }
    all
}

fn expand(mut rest: &str, variables: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('$').filter(|_| text.len() < LONGEST_VALUE) {
        let braced = after.strip_prefix('{').and_then(|inner| Some((inner, closing(inner)?)));
        let (name, default);
        (name, default, rest) = match braced {
            Some((inner, end)) => {
                let (name, operation) = split_name(&inner[..end]);
                (name, operation.trim_start_matches(':').strip_prefix('-').unwrap_or_default(), &inner[end + 1..])
            }
            None => (split_name(after).0, "", split_name(after).1),
        };
        text.extend([before, variables.get(name).filter(|value| !value.is_empty()).map_or(default, String::as_str)]);
    }
    text + rest
}

/// Those of the JSON form or of a line.
fn words(text: &str) -> Vec<String> {
    let split = || text.split_whitespace().map(|word| word.trim_matches(['"', '\'']).to_owned()).collect();
    serde_json::from_str(text).unwrap_or_else(|_| split())
}

/// A path without `.` and repeated slashes.
fn plain(path: &str) -> String {
    Vec::from_iter(path.split('/').filter(|part| !["", "."].contains(part))).join("/")
}

impl Stage {
    fn absolute(&self, path: &str) -> String {
        format!("/{}", if path.starts_with('/') { plain(path) } else { plain(&format!("{}/{path}", self.folder)) })
    }

    fn add(&mut self, copied: Copied) {
        if self.copies.len() < MOST_COPIES && !self.copies.contains(&copied) {
            self.copies.push(copied);
        }
    }

    fn copy(&mut self, flags: &[&str], rest: &str, earlier: &[Self]) {
        if let Some(from) = flags.iter().find_map(|flag| flag.strip_prefix("--from=")) {
            let named = earlier.iter().find(|stage| stage.name.eq_ignore_ascii_case(from));
            let stage = named.or_else(|| earlier.get(from.parse::<usize>().ok()?));
            for copied in stage.iter().flat_map(|stage| &stage.copies) {
                self.add(Copied { source: copied.source.clone(), target: None });
            }
        } else if let Some((written, sources)) = words(rest).split_last() {
            let end = if written.ends_with(['/', '.']) { "/" } else { "" };
            let target = self.absolute(written).trim_end_matches('/').to_owned() + end;
            for source in sources.iter().filter(|source| !source.contains("://") && !source.starts_with("<<")) {
                self.add(Copied { source: plain(source.trim_end_matches('*')), target: Some(target.clone()) });
            }
        }
    }

    /// `RUN --mount=type=bind` reads the context too.
    fn mount(&mut self, flags: &[&str]) {
        for options in flags.iter().filter_map(|flag| flag.strip_prefix("--mount=")) {
            let option = |key: &str| options.split(',').find_map(|option| option.strip_prefix(key));
            if option("type=").is_none_or(|kind| kind == "bind") && option("from=").is_none() {
                let source = option("source=").or(option("src=")).unwrap_or_default();
                self.add(Copied { source: plain(source), target: None });
            }
        }
    }

    /// The port that it says it listens on.
    pub(super) fn stated_port(&self) -> Option<u16> {
        self.variables.get("PORT").and_then(|port| amounts::port(port))
    }
}

/// The names of the `ARG`s of all stages, each with whether it has a default.
pub(super) fn arguments(text: &str) -> BTreeMap<String, bool> {
    let mut all = BTreeMap::<String, bool>::new();
    for line in instructions(text) {
        let mut parts = line.split_whitespace();
        if parts.next().is_some_and(|keyword| keyword.eq_ignore_ascii_case("ARG")) {
            for part in parts {
                *all.entry(part.split('=').next().unwrap_or(part).to_owned()).or_default() |= part.contains('=');
            }
        }
    }
    all
}

/// All stages, in their order. `arguments` are those of the build.
pub(super) fn stages(text: &str, arguments: &BTreeMap<String, String>) -> Vec<Stage> {
    let (mut done, mut current, mut global) = (Vec::<Stage>::new(), None::<Stage>, BTreeMap::new());
    for line in instructions(text) {
        let (keyword, rest) = line.split_once(char::is_whitespace).unwrap_or((&line, ""));
        let keyword = keyword.to_ascii_uppercase();
        let known = current.as_ref().filter(|_| keyword != "FROM").map_or(&global, |stage| &stage.variables);
        let expanded = expand(rest.trim(), known);
        let flags = Vec::from_iter(expanded.split_whitespace().take_while(|word| word.starts_with("--")));
        let rest = Vec::from_iter(expanded.split_whitespace().skip(flags.len())).join(" ");
        let parts = words(&rest);
        let first = parts.first().cloned().unwrap_or_default();
        match (keyword.as_str(), &mut current) {
            ("FROM", _) if done.len() >= MOST_STAGES => break,
            ("FROM", _) => {
                done.extend(current.take());
                let parent = done.iter().find(|stage| stage.name.eq_ignore_ascii_case(&first)).cloned();
                let folder = if first.starts_with("php:") { "/var/www/html".to_owned() } else { String::new() };
                let parent = parent.unwrap_or_else(|| Stage { base: first, folder, ..Stage::default() });
                current = Some(Stage { name: parts.get(2).cloned().unwrap_or_default(), ..parent });
            }
            ("ARG", stage) => {
                for part in &parts {
                    let (name, default) = part.split_once('=').unwrap_or((part, ""));
                    let outer = global.get(name).filter(|_| default.is_empty());
                    let value = arguments.get(name).or(outer).map_or(default, String::as_str).trim_matches('"');
                    let value = value.to_owned();
                    stage.as_mut().map_or(&mut global, |stage| &mut stage.variables).insert(name.to_owned(), value);
                }
            }
            ("ENV", Some(stage)) if !first.contains('=') => {
                stage.variables.insert(first, parts.get(1).cloned().unwrap_or_default());
            }
            ("ENV", Some(stage)) => {
                let pairs = parts.iter().filter_map(|part| part.split_once('='));
                stage
                    .variables
                    .extend(pairs.map(|(name, value)| (name.to_owned(), value.trim_matches('"').to_owned())));
            }
            ("WORKDIR", Some(stage)) => stage.folder = stage.absolute(&first),
            ("USER", Some(stage)) => stage.user = Some(first),
            ("EXPOSE", Some(stage)) => {
                stage.ports.extend(parts.iter().filter_map(|port| amounts::port(port.trim_end_matches("/tcp"))));
            }
            ("VOLUME", Some(stage)) => {
                let folders = parts.iter().filter(|path| path.starts_with('/')).map(|path| format!("/{}", plain(path)));
                stage.volumes.extend(folders);
            }
            ("ENTRYPOINT", Some(stage)) => stage.entrypoint = parts.join(" "),
            ("CMD", Some(stage)) => stage.command = parts.join(" "),
            ("COPY" | "ADD", Some(stage)) => stage.copy(&flags, &rest, &done),
            ("RUN", Some(stage)) => stage.mount(&flags),
            _ => {}
        }
    }
    done.extend(current);
    done
}

/// Rewrites a Dockerfile for a larger context, in which its own is `folder`. None if a step reads the context in a form
/// that this does not rewrite.
pub(super) fn with_sources_in(text: &str, folder: &str) -> Option<String> {
    let is_bind = |flag: &str| flag.starts_with("--mount=") && (flag.contains("bind") || !flag.contains("type="));
    if text.contains("<<") || folder.contains(' ') || text.split_whitespace().any(is_bind) {
        return None;
    }
    let (mut lines, mut is_continued) = (Vec::new(), false);
    for line in text.lines() {
        let mut parts = Vec::from_iter(line.split_whitespace().map(str::to_owned));
        let is_copy = parts.first().is_some_and(|word| ["COPY", "ADD"].contains(&word.to_ascii_uppercase().as_str()));
        if is_continued || !is_copy || line.contains("--from=") {
            lines.push(line.to_owned());
        } else if line.contains(['\\', '[', '"', '\'']) || line.contains("--parents") {
            return None;
        } else {
            let (_, sources) = parts.split_last_mut()?;
            for source in sources.iter_mut().skip(1).filter(|word| !word.starts_with("--") && !word.contains(':')) {
                *source = plain(&format!("{folder}/{source}"));
            }
            lines.push(parts.join(" "));
        }
        if !line.trim().is_empty() && !line.trim_start().starts_with('#') {
            is_continued = line.trim_end().ends_with('\\');
        }
    }
    Some(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sources_in_the_context_move_with_it() {
        let kept = "RUN apk \\\n  add a b\nCOPY --from=a /b /c\nADD https://example.org/a /a";
        let moved = with_sources_in(&format!("{kept}\ncopy --chown=a ./b . /c"), "php");
        assert_eq!(moved, Some(format!("{kept}\ncopy --chown=a php/b php /c")));
        for step in [r#"COPY ["a", "b"]"#, "RUN --mount=target=/a b"] {
            assert_eq!(with_sources_in(step, "php"), None);
        }
    }

    #[test]
    fn a_stage_has_what_its_parents_and_its_arguments_give_it() {
        let text = r#"
ARG NODE=20
FROM --platform=linux/amd64 node:${NODE} AS base
ENV HOME=/srv PORT=3000
WORKDIR $HOME/app
COPY --chown=node package*.json \
     ./
RUN <<EOF
FROM nowhere
EOF
from base as run
COPY ["src", "lib"]
USER node
EXPOSE $PORT/tcp 53/udp
CMD ["node", "lib/main.js"]
FROM nginx
COPY --from=run /srv/app/dist /html
"#;
        let all = stages(text, &BTreeMap::from([("NODE".to_owned(), "22".to_owned())]));
        let [_, run, last] = all.as_slice() else { panic!("{} stages", all.len()) };
        let shown = |one: &Copied| format!("{} {}", one.source, one.target.as_deref().unwrap_or("?"));
        let copies = |stage: &Stage| Vec::from_iter(stage.copies.iter().map(shown));
        assert_eq!(
            (run.base.as_str(), run.user.as_deref(), run.ports.as_slice()),
            ("node:22", Some("node"), &[3000][..])
        );
        assert_eq!((run.command.as_str(), run.stated_port()), ("node lib/main.js", Some(3000)));
        assert_eq!(copies(run), ["package*.json /srv/app/", "src /srv/app/lib"]);
        assert_eq!((last.base.as_str(), last.user.as_deref()), ("nginx", None));
        assert_eq!(copies(last), ["package*.json ?", "src ?"]);
    }
}
