//! The directives of one site of Caddy → the servers that its paths lead to. Pure.

use bko_apps_core::paths::is_within;

use super::super::directives::Directive;
use super::super::{Open, for_all_paths, is_among, is_forwarding_header, known};

/// A `reverse_proxy`, or a block around some.
#[derive(Clone, Default)]
pub(super) struct Forward {
    /// Without a slash at its end.
    pub(super) prefix: String,
    pub(super) strip: bool,
    /// As it is written.
    pub(super) upstream: String,
}

#[derive(Default)]
pub(super) struct Handlers {
    pub(super) forwards: Vec<Forward>,
    pub(super) compresses: bool,
    /// What the edge does not do.
    pub(super) extras: Vec<String>,
}

/// Bounds the work, since each prefix of a matcher repeats its block.
const MOST_FORWARDS: usize = 200;

impl Handlers {
    /// Fails for a site that does more than to pass requests on.
    pub(super) fn of(site: &Directive) -> Result<Self, String> {
        let mut handlers = Self::default();
        handlers.block(site, &Forward::default(), site)?;
        handlers.extras.sort();
        handlers.extras.dedup();
        Ok(handlers)
    }

    fn block(&mut self, block: &Directive, outer: &Forward, site: &Directive) -> Open {
        let (mut scope, first) = (outer.clone(), self.forwards.len());
        // Caddy rewrites before it passes on, wherever the line stands.
        for one in block.inner().iter().filter(|one| one.name() == "uri") {
            let is_own =
                |prefix: &str| !scope.strip && !scope.prefix.is_empty() && prefix.trim_end_matches('/') == scope.prefix;
            let strips = matches!(one.arguments()[..], ["strip_prefix", prefix] if is_own(prefix));
            known(strips, || "Caddy's directive uri".into())?;
            scope.strip = true;
        }
        for one in block.inner().iter().filter(|one| one.name() != "uri" && !one.name().starts_with('@')) {
            self.directive(one, &scope, site)?;
            known(self.forwards.len() <= MOST_FORWARDS, || "the number of Caddy's handlers".into())?;
        }
        let own = &self.forwards[first..];
        let is_hidden =
            |(index, later): (usize, &Forward)| own[..index].iter().any(|it| is_within(&later.prefix, &it.prefix));
        // A `route` keeps its order, and a block for all paths comes before each `reverse_proxy` beside it.
        let has = |name: &str, is_bare: bool| {
            block.inner().iter().any(|one| one.name() == name && (!is_bare || one.words.len() == 1))
        };
        let is_ordered = if block.name() == "route" {
            !own.iter().enumerate().any(is_hidden)
        } else {
            !((has("handle", true) || has("route", true)) && has("reverse_proxy", false))
        };
        known(is_ordered, || "the order of Caddy's handlers".into())
    }

    fn directive(&mut self, one: &Directive, scope: &Forward, site: &Directive) -> Open {
        let has_only = |names: &str| one.inner().iter().all(|inner| is_among(names, inner.name()));
        let unknown = || format!("Caddy's directive {}", one.name());
        match one.name() {
            "reverse_proxy" => return self.reverse_proxy(one, scope, site),
            "handle" | "handle_path" | "route" => {
                for mut inner in scopes(one, scope, site)?.0 {
                    let before = self.forwards.len();
                    known(one.name() != "handle_path" || scope.prefix.is_empty(), unknown)?;
                    inner.strip |= one.name() == "handle_path" && !inner.prefix.is_empty();
                    self.block(one, &inner, site)?;
                    // A block that passes nothing on keeps its paths from the others.
                    known(self.forwards.len() > before, unknown)?;
                }
            }
            "encode" => self.compresses = true,
            "header" => self.extras.push("the headers that Caddy sets".into()),
            "request_body" if has_only("max_size") => self.extras.push("Caddy's limit for the size of requests".into()),
            "tls" if has_only("ca ciphers curves dns protocols resolvers") => {}
            name => known(name == "log", unknown)?,
        }
        Ok(())
    }

    fn reverse_proxy(&mut self, one: &Directive, scope: &Forward, site: &Directive) -> Open {
        for inner in one.inner() {
            match inner.name() {
                "header_up" if inner.words.get(1).is_some_and(|name| is_forwarding_header(name)) => {}
                "header_down" => self.extras.push("the headers that Caddy sets".into()),
                name => {
                    let is_tuning = is_among("flush_interval health_interval health_uri lb_policy", name);
                    known(is_tuning, || format!("the option {name} of Caddy's directive reverse_proxy"))?;
                }
            }
        }
        let (scopes, upstream) = scopes(one, scope, site)?;
        self.forwards.extend(scopes.into_iter().map(|scope| Forward { upstream: upstream.clone(), ..scope }));
        Ok(())
    }
}

/// The prefixes that a directive applies to, and its arguments after the matcher.
fn scopes(one: &Directive, outer: &Forward, site: &Directive) -> Result<(Vec<Forward>, String), String> {
    let arguments = one.arguments();
    let Some((matcher, rest)) = arguments.split_first().filter(|(first, _)| first.starts_with(['/', '@', '*'])) else {
        return Ok((vec![outer.clone()], arguments.join(" ")));
    };
    let patterns = if matcher.starts_with('@') { patterns(matcher, site) } else { Some(vec![*matcher]) };
    let patterns = patterns
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("Caddy's matcher {matcher} asks for more than a path"))?;
    let prefixes = Vec::from_iter(patterns.iter().filter_map(|it| Some(it.strip_suffix('*')?.trim_end_matches('/'))));
    // One exact path is less than a prefix, and a prefix within another may be compared after that was stripped.
    let is_exact = |pattern: &&str| !pattern.ends_with('*') && !prefixes.contains(&pattern.trim_end_matches('/'));
    let is_nested = !outer.prefix.is_empty() && prefixes != [""];
    for_all_paths(patterns.iter().any(is_exact) || is_nested)?;
    let scope = |prefix: &&str| Forward { prefix: format!("{}{prefix}", outer.prefix), ..outer.clone() };
    Ok((prefixes.iter().map(scope).collect(), rest.join(" ")))
}

/// The patterns of a named matcher that has nothing but paths.
fn patterns<'d>(name: &str, site: &'d Directive) -> Option<Vec<&'d str>> {
    let defined = site.inner().iter().find(|one| one.name() == name)?;
    let inline = Some(&defined.words[1..]).filter(|words| !words.is_empty());
    let mut all = Vec::new();
    for words in inline.into_iter().chain(defined.inner().iter().map(|one| &one.words[..])) {
        let (_, patterns) = words.split_first().filter(|(kind, _)| *kind == "path")?;
        all.extend(patterns.iter().map(String::as_str));
    }
    Some(all)
}
