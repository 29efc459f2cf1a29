//! Whether a configuration of nginx passes every request on to one server. Pure.

use super::super::service::Service;
use super::directives::{Directive, named};
use super::proxies::Proxies;
use super::{Open, is_among, is_forwarding_header, known};

/// The directives that turn nobody away. What is in their blocks has no effect without another directive.
const HARMLESS: &str = "access_log add_header charset client_body_buffer_size client_body_timeout client_header_timeout \
    client_max_body_size daemon default_type error_log events gzip gzip_buffers gzip_comp_level gzip_disable \
    gzip_http_version gzip_min_length gzip_proxied gzip_types gzip_vary http2 index keepalive_timeout \
    large_client_header_buffers listen log_format map pid proxy_buffer_size proxy_buffering proxy_buffers \
    proxy_busy_buffers_size proxy_cache_bypass proxy_connect_timeout proxy_http_version proxy_pass proxy_read_timeout \
    proxy_redirect proxy_request_buffering proxy_send_timeout resolver root send_timeout sendfile server_name \
    server_tokens ssl_certificate ssl_certificate_key ssl_ciphers ssl_dhparam ssl_prefer_server_ciphers ssl_protocols \
    ssl_session_cache ssl_session_tickets ssl_session_timeout ssl_stapling ssl_stapling_verify tcp_nodelay tcp_nopush \
    types types_hash_max_size upstream user worker_processes worker_rlimit_nofile";
/// The ends of the paths that may be included: stock files, and the folder whose files are all judged.
const INCLUDES: [&str; 4] = ["mime.types", "proxy_params", "/options-ssl-nginx.conf", "/etc/nginx/conf.d/*.conf"];

/// `all` are the directives of all its files.
pub(super) fn forwards_everything(all: &[Directive], proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let upstreams = Vec::from_iter(named(all, "proxy_pass").into_iter().map(|one| one.arguments().concat()));
    let is_server = |url: &str| url.strip_prefix("http://").is_some_and(|rest| !rest.contains(['/', '$']));
    let first = upstreams.first().map_or("", |url| url.trim_end_matches('/'));
    if !is_server(first) || upstreams.iter().any(|url| url.trim_end_matches('/') != first) {
        return Err(format!("{} does not pass all requests to one server as they are", proxy.name));
    }
    block(all, proxy, proxies)
}

fn block(all: &[Directive], proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let passes_on = |one: &Directive| !named(one.inner(), "proxy_pass").is_empty();
    for one in all {
        match (one.name(), &one.arguments()[..]) {
            // Such a server only redirects to HTTPS, or answers for other hosts.
            ("server", _) if !passes_on(one) => {}
            ("location", [.., path]) if path.contains("/.well-known/acme-challenge") => {}
            ("location", _) => {
                known(passes_on(one), || format!("a location of {} that it answers itself", proxy.name))?;
                one.inner().iter().try_for_each(|inner| setting(inner, proxy))?;
            }
            ("http" | "server", _) => block(one.inner(), proxy, proxies)?,
            _ => setting(one, proxy)?,
        }
    }
    let locations = Vec::from_iter(all.iter().filter(|one| one.name() == "location"));
    if locations.is_empty() {
        return Ok(());
    }
    if locations.iter().all(|one| one.arguments() != ["/"]) {
        return Err(format!("{} passes on only some paths", proxy.name));
    }
    let addresses = all.iter().filter(|one| one.name() == "listen").filter_map(|one| one.words.get(1));
    let open = addresses.map(|address| proxies.publishes_address(proxy, address)).reduce(Result::or);
    open.unwrap_or_else(|| proxies.publishes(proxy, &[80, 443]))
}

pub(super) fn is_harmless(one: &Directive) -> bool {
    match (one.name(), &one.arguments()[..]) {
        ("include", [path]) => INCLUDES.iter().any(|end| path.ends_with(end)),
        ("proxy_set_header", [name, ..]) => is_forwarding_header(name),
        (name, _) => is_among(HARMLESS, name),
    }
}

fn setting(one: &Directive, proxy: &Service<'_>) -> Open {
    known(is_harmless(one), || format!("the directive {} of {}", one.name(), proxy.name))
}
