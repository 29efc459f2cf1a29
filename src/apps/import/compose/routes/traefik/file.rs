//! The files of Traefik's file provider → the labels that say the same. Pure.
//!
//! Each name gets the `@file` by which a label refers to it.

use super::super::super::service::Service;
use super::super::proxies::{Content, Labels, Proxies, is_in};
use super::super::{is_among, known};
use super::settings::{of_file, written};

/// The sections of Traefik's own settings, which may be in the same file.
const OWN_SECTIONS: &str = "accesslog api certificatesresolvers core entrypoints experimental global log metrics ping \
    providers serverstransport tracing";
/// What may be said of TLS without asking visitors for a certificate.
const TLS_OPTIONS: &str = "alpnprotocols ciphersuites curvepreferences maxversion minversion snistrict";

/// They are empty for a Traefik without that provider.
pub(in super::super) fn labels(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Labels, String> {
    let (settings, mut labels) = (written(proxy, proxies)?, Labels::new());
    for key in ["providers.file.filename", "providers.file.directory"] {
        let Some(path) = settings.get(key) else { continue };
        let path = format!("/{}", path.trim_start_matches(['.', '/']));
        let all = read(&path, proxy, proxies);
        known(all.is_some(), || format!("the setting {key} of {}", proxy.name))?;
        for (key, value) in all.into_iter().flatten() {
            let tls_option = key.strip_prefix("tls.options.").and_then(|rest| rest.split_once('.'));
            let is_tls = is_among("tls.certificates tls.stores", &key)
                || tls_option.is_some_and(|(name, option)| name != "default" || is_among(TLS_OPTIONS, option));
            if !is_tls && !is_among(OWN_SECTIONS, &key) {
                known(is_among("http tcp udp", &key), || format!("the setting {key} of {}", proxy.name))?;
                labels.extend(label(&key, &value));
            }
        }
    }
    Ok(labels)
}

/// None unless all files at this path are here, and have no templates.
fn read(path: &str, proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Labels> {
    let (placed, mut all) = (proxies.placed(proxy), None);
    for one in &placed {
        let target = one.target.to_lowercase();
        let is_settings = [".toml", ".yaml", ".yml"].iter().any(|end| target.ends_with(end));
        if is_in(&target, path) && is_settings {
            let text = one.text(proxies.folder).filter(|text| !text.contains("{{"))?;
            all.get_or_insert_with(Labels::new).extend(of_file(&target, &text)?);
        } else if matches!(one.content, Content::Volume | Content::Unknown)
            && (is_in(&target, path) || is_in(path, &target))
        {
            return None;
        }
    }
    all
}

fn label(key: &str, value: &str) -> Option<(String, String)> {
    let [protocol, group, name, option] = key.splitn(4, '.').collect::<Vec<_>>()[..] else { return None };
    let qualified = |name: &str| if name.contains('@') { name.to_owned() } else { format!("{name}@file") };
    let names_others = ["middlewares", "chain.middlewares", "service"].contains(&option);
    let listed = value.split(',').filter(|name| !name.is_empty());
    let value = if names_others { Vec::from_iter(listed.map(qualified)).join(",") } else { value.to_owned() };
    Some((format!("traefik.{protocol}.{group}.{name}@file.{option}"), value))
}
