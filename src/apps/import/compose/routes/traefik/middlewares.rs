//! The middlewares of a Traefik router → what they do, unless they may turn visitors away. Pure.

use super::super::proxies::Proxies;
use super::super::{Open, is_among, is_forwarding_header, known};
use super::{MIDDLEWARES, items, options};

/// Chains within chains.
const DEEPEST: usize = 4;
/// Bounds the work, since chains multiply.
const MOST_USED: usize = 100;
/// The options that the edge has its own way for, or that change nothing for an app.
const NEEDLESS: &str = "buffering circuitbreaker contenttype retry headers.hostsproxyheaders headers.sslproxyheaders \
    headers.sslredirect redirectregex.permanent redirectregex.replacement stripprefix.forceslash";

#[derive(Default)]
pub(super) struct Effects {
    /// What `stripprefix` removes, without slashes at their ends.
    pub(super) prefixes: Vec<String>,
    pub(super) redirects_to_https: bool,
    pub(super) compresses: bool,
    /// What the edge does not do.
    pub(super) extras: Vec<String>,
    used: usize,
}

impl Effects {
    pub(super) fn of<'n>(names: impl IntoIterator<Item = &'n str>, proxies: &Proxies<'_, '_>) -> Result<Self, String> {
        let mut effects = Self::default();
        names.into_iter().try_for_each(|name| effects.add(name, proxies, 0))?;
        effects.extras.dedup();
        Ok(effects)
    }

    /// The labels of any service, or a file of Traefik, may define a middleware.
    fn add(&mut self, name: &str, proxies: &Proxies<'_, '_>, depth: usize) -> Open {
        let options = Vec::from_iter(proxies.all_labels().flat_map(|labels| options(labels, MIDDLEWARES, name)));
        self.used += 1;
        let is_defined = !options.is_empty() && depth < DEEPEST && self.used <= MOST_USED;
        known(is_defined, || format!("the middleware {name}, which no label defines,"))?;
        let strips_already = !self.prefixes.is_empty();
        for (option, value) in options {
            let request_header = option.strip_prefix("headers.customrequestheaders.");
            match option {
                "chain.middlewares" => items(value).try_for_each(|inner| self.add(inner, proxies, depth + 1))?,
                "stripprefix.prefixes" if !strips_already => {
                    self.prefixes.extend(value.split(',').map(|prefix| prefix.trim().trim_end_matches('/').to_owned()));
                }
                "redirectregex.regex" if is_for_www(value) => {}
                _ if is_among(NEEDLESS, option) || request_header.is_some_and(is_forwarding_header) => {}
                _ if is_among("redirectscheme", option) => self.redirects_to_https = true,
                _ if is_among("compress", option) => self.compresses = true,
                _ if is_among("inflightreq ratelimit", option) => {
                    self.extras.push(format!("the limit of the middleware {name}"))
                }
                _ if is_among("headers", option) && request_header.is_none() && !option.contains("allowedhosts") => {
                    self.extras.push(format!("the headers of the middleware {name}"));
                }
                _ => known(false, || format!("the middleware {name}"))?,
            }
        }
        Ok(())
    }
}

/// Whether a pattern is for all paths of a host with `www`, as in `^https?://www\.example\.org/(.*)`.
fn is_for_www(pattern: &str) -> bool {
    let start = ["(.*)", "(.+)"].into_iter().find_map(|end| pattern.trim_end_matches('$').strip_suffix(end));
    let host = start.and_then(|start| start.split_once("//")).map(|(_, host)| host.trim_end_matches('/'));
    host.is_some_and(|host| host.starts_with("www") && !host.contains('/'))
}
