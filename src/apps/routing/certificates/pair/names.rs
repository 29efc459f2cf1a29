//! The names of a certificate, as clients and as Traefik read them. Pure.

use x509_parser::certificate::X509Certificate;
use x509_parser::der_parser::asn1_rs::{Any, FromDer as _, Tag};
use x509_parser::extensions::GeneralName;
use x509_parser::x509::AttributeTypeAndValue;

/// The identifier of a common name, in DER.
const COMMON_NAME: [u8; 5] = [6, 3, 0x55, 4, 3];

/// The two names that cover a host: itself, and the wildcard for its first label.
pub(crate) fn covering(host: &str) -> [String; 2] {
    [host.to_owned(), host.split_once('.').map_or_else(|| "*".into(), |(_, parent)| format!("*.{parent}"))]
}

/// Its subject alternative names of DNS, unless they cannot be read.
pub(super) fn alternative(leaf: &X509Certificate<'_>) -> Option<Vec<String>> {
    let mut hosts = Vec::new();
    for name in leaf.subject_alternative_name().ok()?.into_iter().flat_map(|names| &names.value.general_names) {
        match name {
            GeneralName::DNSName(host) if host.is_ascii() => hosts.push(host.to_ascii_lowercase()),
            GeneralName::DNSName(_) | GeneralName::Invalid(..) => return None,
            _ => {}
        }
    }
    Some(hosts)
}

/// Whether all common names were read. Our parser stops silently at a part of a subject that it does not accept, such
/// as an empty one, and Traefik's goes on.
pub(super) fn has_readable_subject(leaf: &X509Certificate<'_>) -> bool {
    let read = leaf.subject().as_raw();
    let written = read.windows(COMMON_NAME.len()).filter(|bytes| *bytes == COMMON_NAME).count();
    Any::from_der(read).is_ok() && written == leaf.subject().iter_common_name().count()
}

/// What Traefik compares with the name that a client asks for. It adds the common name, joins all with commas and
/// splits them there again, and ignores case and dots at the end.
pub(super) fn matched(leaf: &X509Certificate<'_>, hosts: &[String]) -> Vec<String> {
    let all: Vec<_> = leaf.subject().iter_common_name().map(text).chain(hosts.iter().cloned()).collect();
    // Go maps each letter to one, also where Unicode gives several.
    let all: String = all.join(",").chars().filter_map(|letter| letter.to_lowercase().next()).collect();
    let mut names: Vec<_> = all.split(',').map(|name| name.trim_end_matches(['.', '\0']).to_owned()).collect();
    names.sort();
    names.dedup();
    names
}

fn text(attribute: &AttributeTypeAndValue<'_>) -> String {
    let value = attribute.attr_value();
    if value.header.tag() == Tag::BmpString {
        let units: Vec<_> = value.data.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect();
        String::from_utf16_lossy(&units)
    } else {
        String::from_utf8_lossy(value.data).into_owned()
    }
}
