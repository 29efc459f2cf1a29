//! The names of variables. The installation's settings check them too, so this file imports nothing of the crate.

use bko_base::printable;

/// Variables that the platform sets for each process.
pub const RESERVED: [&str; 6] =
    ["PORT", "REVISION", "SHPYRD_PROJECT", "SHPYRD_PROCESS", "SHPYRD_RELEASE", "SHPYRD_ISSUER"];

/// Checks the name of a variable.
///
/// # Errors
/// It is none, or reserved. What follows a `=` is not repeated: it may be a value.
pub fn variable(name: &str) -> Result<(), String> {
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.".contains(&byte));
    if !is_word || name.len() > 253 || name.bytes().next().is_none_or(|byte| byte.is_ascii_digit() || byte == b'.') {
        let shown = printable::line(name.split_inclusive('=').next().unwrap_or_default(), 40);
        return Err(format!(
            "\"{shown}\" is not a valid variable name: use letters, digits, _ and ., and do not start with a digit"
        ));
    }
    if RESERVED.contains(&name) {
        let instead = if name == "PORT" { "; set processes.TYPE.port instead" } else { "" };
        return Err(format!("{name} is set by the platform{instead}"));
    }
    Ok(())
}
