//! The rule of a Traefik router → the hosts and prefixes that it matches. Pure.

/// Brackets within brackets.
const DEEPEST: usize = 8;
const MOST_ALTERNATIVES: usize = 64;

/// One way to fulfil a rule.
#[derive(Clone, Default)]
pub(super) struct Alternative {
    pub(super) host: Option<String>,
    /// Without a slash at its end.
    pub(super) prefix: String,
    /// The prefixes of `!PathPrefix`.
    pub(super) excluded: Vec<String>,
    /// Whether it asks for more than a host and a prefix.
    pub(super) is_partial: bool,
}

impl Alternative {
    fn partial() -> Self {
        Self { is_partial: true, ..Self::default() }
    }

    fn and(&self, other: &Self) -> Self {
        let is_twice =
            (self.host.is_some() && other.host.is_some()) || !(self.prefix.is_empty() || other.prefix.is_empty());
        Self {
            host: self.host.clone().or_else(|| other.host.clone()),
            prefix: self.prefix.clone().max(other.prefix.clone()),
            excluded: [&self.excluded[..], &other.excluded[..]].concat(),
            is_partial: self.is_partial || other.is_partial || is_twice,
        }
    }

    fn is_only_prefix(&self) -> bool {
        !self.prefix.is_empty() && self.host.is_none() && self.excluded.is_empty() && !self.is_partial
    }
}

/// A rule that cannot be read has one partial alternative.
pub(super) fn parse(rule: &str) -> Vec<Alternative> {
    let mut parser = Parser { rest: rule };
    parser.any(0).filter(|_| parser.rest.trim().is_empty()).unwrap_or_else(|| vec![Alternative::partial()])
}

/// Whether every visitor can fulfil it on every path.
pub(super) fn is_for_whole_hosts(rule: &str) -> bool {
    parse(rule).iter().all(|one| !one.is_partial && one.prefix.is_empty() && one.excluded.is_empty())
}

struct Parser<'t> {
    rest: &'t str,
}

impl<'t> Parser<'t> {
    fn takes(&mut self, sign: &str) -> bool {
        let Some(rest) = self.rest.trim_start().strip_prefix(sign) else { return false };
        self.rest = rest;
        true
    }

    fn any(&mut self, depth: usize) -> Option<Vec<Alternative>> {
        let mut found = self.all(depth)?;
        while found.len() <= MOST_ALTERNATIVES && self.takes("||") {
            found.extend(self.all(depth)?);
        }
        (found.len() <= MOST_ALTERNATIVES).then_some(found)
    }

    fn all(&mut self, depth: usize) -> Option<Vec<Alternative>> {
        let mut found = self.term(depth)?;
        while self.takes("&&") {
            let next = self.term(depth).filter(|next| next.len() * found.len() <= MOST_ALTERNATIVES)?;
            found = found.iter().flat_map(|one| next.iter().map(move |other| one.and(other))).collect();
        }
        Some(found)
    }

    fn term(&mut self, depth: usize) -> Option<Vec<Alternative>> {
        if depth == DEEPEST {
            return None;
        }
        if self.takes("!") {
            let negated = self.term(depth + 1)?;
            let is_partial = !negated.iter().all(Alternative::is_only_prefix);
            let excluded = negated.into_iter().map(|one| one.prefix).collect();
            return Some(vec![Alternative { excluded, is_partial, ..Alternative::default() }]);
        }
        if self.takes("(") {
            return self.any(depth + 1).filter(|_| self.takes(")"));
        }
        let (name, rest) = self.rest.split_once('(')?;
        self.rest = rest;
        let (name, mut found) = (name.trim().to_ascii_lowercase(), Vec::new());
        while !self.takes(")") {
            found.push(matcher(&name, self.quoted()?));
            self.takes(",");
        }
        (!found.is_empty()).then_some(found)
    }

    fn quoted(&mut self) -> Option<&'t str> {
        let quote = ["`", "\""].into_iter().find(|quote| self.takes(quote))?;
        let (value, rest) = self.rest.split_once(quote)?;
        self.rest = rest;
        Some(value)
    }
}

fn matcher(name: &str, value: &str) -> Alternative {
    // Traefik 2 has a name before the pattern, as in `{host:.+}`.
    let pattern = value.strip_prefix('{').and_then(|named| named.strip_suffix('}')?.split_once(':'));
    let is_any = [".+", ".*"].contains(&pattern.map_or(value, |(_, pattern)| pattern).trim_matches(['^', '$']));
    match name {
        "hostregexp" if is_any => Alternative::default(),
        "host" | "hostregexp" => Alternative { host: Some(value.to_lowercase()), ..Alternative::default() },
        "pathprefix" => Alternative { prefix: value.trim_end_matches('/').to_owned(), ..Alternative::default() },
        // A route for a prefix may cover it.
        "path" => Alternative { prefix: value.trim_end_matches('/').to_owned(), ..Alternative::partial() },
        _ => Alternative::partial(),
    }
}
