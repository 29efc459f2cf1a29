//! The Caddyfile of a Caddy that stays a process → the same for plain HTTP on any host, as the edge sends it. Pure.

use super::super::super::nginx::Plain;
use super::super::directives::Directive;
use super::super::is_among;
use super::{addresses, name_and_port, split};

/// Without it, Caddy would tell the app that visitors use HTTP.
const TRUST: &str = "\tservers {\n\t\ttrusted_proxies static private_ranges\n\t}\n";
const FOR_CERTIFICATES: &str = "tls email acme_ca acme_dns on_demand_tls local_certs";
/// A rule with one of these words asks for a certificate, an address, a name or a scheme, so it would change.
const BOUND: &str = "client_auth bind default_bind host protocol expression servers http_port https_port";

fn only_redirects(site: &Directive) -> bool {
    let is_redirect =
        |one: &Directive| one.name() == "redir" && one.words.get(1).is_some_and(|to| to.ends_with("{uri}"));
    site.inner().iter().any(is_redirect)
        && site.inner().iter().all(|one| is_redirect(one) || is_among("tls log", one.name()))
}

/// Whether a site such as `:5555` serves plain HTTP for any host on a port of its own, and so needs no change.
pub(in crate::import::compose::routes) fn has_own_port(site: &Directive) -> bool {
    let is_own = |address: &str| matches!(name_and_port(address), (None, port) if port != 80 && port != 443);
    site.block.is_some()
        && site.name().starts_with(':')
        && addresses(site).all(is_own)
        && site.inner().iter().all(|one| one.name() != "tls")
}

fn is_bound(one: &Directive) -> bool {
    let kind = if one.name().starts_with('@') || one.name() == "not" { &one.words[1..] } else { &one.words[..] };
    let to = one.words.iter().skip(1);
    kind.iter().find(|word| *word != "not").is_some_and(|word| is_among(BOUND, word))
        || (one.name() == "import" && to.clone().any(|word| word.contains(['/', '.', '*'])))
        || (one.name() == "redir" && to.clone().any(|word| word.starts_with("https://{")))
        || one.inner().iter().any(is_bound)
}

/// None unless one site serves pages on the usual ports, and all others only redirect or have a port of their own. `all`
/// are the directives of `text`, with the values of its variables.
pub(in crate::import::compose::routes) fn without_names(text: &str, all: Vec<Directive>) -> Option<Plain> {
    if all.iter().any(is_bound) || text.contains("<<") {
        return None;
    }
    let is_bare = all.iter().find(|one| !one.words.is_empty())?.block.is_none();
    let (options, blocks) = split(all);
    let is_unchanged = |one: &Directive| one.name().starts_with('(') || has_own_port(one);
    let serving = Vec::from_iter(blocks.iter().filter(|one| !is_unchanged(one) && !only_redirects(one)));
    let [main] = serving[..] else { return None };
    let is_usual = |address: &str| {
        [80, 443].contains(&name_and_port(address).1)
            && !address.rsplit("://").next().is_some_and(|it| it.contains('/'))
    };
    if main.block.is_none() || !addresses(main).all(is_usual) {
        return None;
    }
    let start = if options.is_some() { String::new() } else { format!("{{\n{TRUST}}}\n\n") };
    let (mut plain, mut blocks) = (Plain { text: start, files: Vec::new() }, blocks.iter());
    // `skipped` is the depth at which the directive that is left out began.
    let (mut depth, mut skipped) = (0_usize, None);
    for line in text.lines() {
        let words = Vec::from_iter(line.split_whitespace().take_while(|word| !word.starts_with('#')));
        let Some(first) = words.first().copied() else { continue };
        let mut new = format!("{line}\n");
        let mut opens = words.last() == Some(&"{");
        if depth == 0 && words == ["{"] {
            new.push_str(TRUST);
        } else if depth == 0 {
            let block = blocks.next().filter(|_| opens || is_bare)?;
            if std::ptr::eq(block, main) {
                (new, opens) = (":80 {\n".to_owned(), true);
            } else if !is_unchanged(block) {
                skipped = Some(0);
            }
        } else if is_among(FOR_CERTIFICATES, first) || (first == "header_up" && words.contains(&"{scheme}")) {
            plain.files.extend(words.iter().filter(|word| word.starts_with('/')).map(|word| (*word).to_owned()));
            skipped = skipped.or(Some(depth));
        }
        depth = (depth + usize::from(opens)).checked_sub(usize::from(first == "}"))?;
        plain.text.push_str(if skipped.is_none() { &new } else { "" });
        skipped = skipped.filter(|start| *start < depth);
    }
    plain.text.push_str(if is_bare { "}\n" } else { "" });
    (depth == usize::from(is_bare) && blocks.next().is_none()).then_some(plain)
}
