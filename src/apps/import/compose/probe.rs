//! A health check that fetches a page of its own process → the page's port. Pure.

/// The port on which a check of any form asks its own service over plain HTTP. `hosts` are the service's names.
pub(super) fn port(test: &str, hosts: &[String]) -> Option<u16> {
    let is_fetch = test.contains("curl") || test.contains("wget");
    let local = ["localhost", "127.0.0.1", "0.0.0.0"];
    test.replace("[::1]", "localhost").split([' ', '"', '\'', '\\', '(', ')', ',', '=', ';']).find_map(|word| {
        let in_url = word.strip_prefix("http://");
        let authority = in_url.or(is_fetch.then_some(word))?.split(['/', '?']).next()?;
        let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
        let is_own = local.contains(&host) || (in_url.is_some() && hosts.iter().any(|own| own == host));
        port.parse().ok().filter(|_| is_own)
    })
}
