//! The variables in the name of an image. Pure.

use bko_base::value::did_you_mean;
use bko_base::value::syntax::is_digest;

/// Fills in `${VERSION}` and `${REGISTRY}`.
///
/// # Errors
/// Another variable, no registry where one is needed, or a result that is not an image reference.
pub fn fill(template: &str, version: &str, registry: Option<&str>) -> Result<String, String> {
    let mut parts = template.split("${");
    let mut image = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('}').ok_or("a \"${\" is not closed")?;
        match name {
            "VERSION" => image += &tag(version),
            "REGISTRY" => image += registry.ok_or("${REGISTRY} needs --registry or DK_REGISTRY")?.trim_end_matches('/'),
            _ => {
                let suggestion = did_you_mean(&name.to_uppercase(), ["VERSION", "REGISTRY"].into_iter());
                return Err(format!(
                    "unknown variable ${{{name}}}, expected ${{VERSION}} or ${{REGISTRY}}{suggestion}"
                ));
            }
        }
        image += rest;
    }
    let (name, digest) = image.split_once('@').map_or((image.as_str(), None), |(name, digest)| (name, Some(digest)));
    if !is_name(name) || !digest.is_none_or(is_digest) {
        return Err("expected an image such as registry.example.com/team/name:1.0.0".to_owned());
    }
    Ok(image)
}

/// Whether a text has only the characters of a repository and its tag.
pub(crate) fn is_name(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:[]".contains(&byte);
    text.len() <= 512 && text.bytes().all(allowed) && text.split('/').all(|part| !matches!(part, "" | "." | ".."))
}

/// The tag of a version. Tags cannot have a `+`.
pub fn tag(version: &str) -> String {
    version.replace('+', "_")
}
