//! The patterns of a `.dockerignore`, as Docker applies them. Pure.
//!
//! They are not those of Git: each begins at the top of the context, and `!` brings back a file of an ignored folder.

use regex::RegexSet;

/// The patterns of one file, in their order.
pub struct Rules {
    patterns: RegexSet,
    /// Whether each pattern leaves out, or brings back.
    ignores: Vec<bool>,
}

impl Rules {
    /// None, if a pattern is not understood. The caller then leaves the file to the builder.
    pub fn parse(text: &str) -> Option<Self> {
        let lines = text.lines().filter(|line| !line.starts_with('#')).map(str::trim).filter(|line| !line.is_empty());
        let rule = |line: &str| match line.strip_prefix('!') {
            Some(pattern) => (expression(&clean(pattern.trim())), false),
            None => (expression(&clean(line)), true),
        };
        let (patterns, ignores): (Vec<_>, _) = lines.map(rule).unzip();
        Some(Self { patterns: RegexSet::new(patterns).ok()?, ignores })
    }

    /// The path is relative to the context, with `/` between its parts.
    pub fn ignore(&self, path: &str) -> bool {
        let (mut inherited, mut ignored) = (vec![false; self.ignores.len()], false);
        for end in path.match_indices('/').map(|(at, _)| at).chain([path.len()]) {
            let matches = self.patterns.matches(&path[..end]);
            ignored = false;
            for (at, (holds, ignores)) in inherited.iter_mut().zip(&self.ignores).enumerate() {
                // What a folder holds inherits only a pattern that has changed the verdict on the folder.
                *holds |= *ignores != ignored && matches.matched(at);
                if *holds {
                    ignored = *ignores;
                }
            }
        }
        ignored
    }
}

/// Without `.`, inner `..`, and slashes at the ends.
fn clean(pattern: &str) -> String {
    let mut parts = Vec::new();
    for part in pattern.split('/').filter(|part| !["", "."].contains(part)) {
        match part {
            ".." if pattern.starts_with('/') || parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

fn expression(pattern: &str) -> String {
    let is_plain = |text: &&str| !text.contains(['*', '?', '[', ']', '\\']);
    if let Some(end) = pattern.strip_prefix("**").filter(is_plain).filter(|end| !end.starts_with('/')) {
        return format!("{}$", regex::escape(end));
    }
    let (mut expression, mut rest, mut in_class) = (String::from("^"), pattern.chars().peekable(), false);
    while let Some(next) = rest.next() {
        match next {
            '*' if rest.next_if_eq(&'*').is_some() => {
                rest.next_if_eq(&'/');
                expression += if rest.peek().is_some() { "(.*/)?" } else { ".*" };
            }
            '*' => expression += "[^/]*",
            '?' => expression += "[^/]",
            '\\' => expression.extend([next].into_iter().chain(rest.next())),
            '[' if !in_class => (in_class, expression) = (true, expression + "["),
            ']' if in_class => (in_class, expression) = (false, expression + "]"),
            '^' | '-' if in_class => expression.push(next),
            _ => expression += &regex::escape(&next.to_string()),
        }
    }
    expression + "$"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdicts are those of `github.com/moby/patternmatcher` 0.6.1.
    #[test]
    fn patterns_mean_what_they_mean_to_docker() {
        for (text, ignored, kept) in [
            ("*.log", "a.log .log a.log/b", "d/a.log a.logs"),
            ("node_modules", "node_modules node_modules/a/b", "web/node_modules"),
            ("**/node_modules/", "node_modules web/node_modules/a", "my_node_modules"),
            ("**.log", "a.log d/a.log", "a.logs"),
            ("**/*.py[cod]", "a.pyc d/e/a.pyo", "a.py"),
            ("/a\n./b/\n  c  \r\nd/../e\n../f", "a b/x c e", "d f"),
            ("# a\n #b\n\n", "#b", "a #"),
            ("d/**", "d/a d/a/b", "d de"),
            ("a/**/z", "a/z a/b/c/z", "a/bz z"),
            ("*/tmp?", "a/tmp1", "tmp1 a/b/tmp1 a/tmp"),
            ("[^a-c]\n[!x]y", "d !y xy", "a ay"),
            ("{a,b}\nc+\n\\*", "{a,b} c+ *", "a cc x"),
            ("*\n!src\n! go.mod", "a d/src", "src src/a go.mod"),
            ("d\n!d/keep", "d d/a", "d/keep d/keep/a"),
            ("*.md\n!README*.md\nREADME-secret.md", "a.md README-secret.md", "README.md"),
            ("d\n!d/keep\nd", "d/a", "d/keep"),
            (".\n/", "", "a"),
        ] {
            let rules = Rules::parse(text).unwrap();
            ignored.split_whitespace().for_each(|path| assert!(rules.ignore(path), "{text:?} keeps {path}"));
            kept.split_whitespace().for_each(|path| assert!(!rules.ignore(path), "{text:?} ignores {path}"));
        }
        assert!(Rules::parse("[a").is_none());
    }
}
