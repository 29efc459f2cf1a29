//! Times, sizes and ports as Fly and Compose write them → as `shpyrd.yaml` has them. Pure.

use std::time::Duration;

use super::{Node, Plan};

pub(super) const MIB: u64 = 1 << 20;
pub(super) const GIB: u64 = 1 << 30;

/// `1m30s`, or a bare number of `unit`, rounded up to seconds.
fn time(text: &str, unit: Duration) -> Option<String> {
    let time = match text.parse() {
        Ok(count) => unit.checked_mul(count)?,
        Err(_) => humantime::parse_duration(text).ok()?,
    };
    Some(super::duration(time.as_secs().saturating_add((time.subsec_nanos() > 0).into()).max(1)))
}

/// Carries a time over, or names it.
pub(super) fn set_time(plan: &mut Plan, from: &Node<'_>, path: &[&str], text: Option<String>, unit: Duration) {
    let Some(text) = text else { return };
    match time(&text, unit) {
        Some(time) => plan.set(from, path, time),
        None => from.leave("expected a time, such as 30s"),
    }
}

/// `512m`, `1.5GB`, or a bare number of `unit` bytes. Both platforms count in powers of two.
pub(super) fn size(text: &str, unit: u64) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let (number, suffix) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match suffix {
        "" => unit,
        "b" => 1,
        "k" | "kb" | "ki" | "kib" => 1 << 10,
        "m" | "mb" | "mi" | "mib" => MIB,
        "g" | "gb" | "gi" | "gib" => GIB,
        _ => return None,
    };
    let thousandths = bko_apps_core::quantity::millis(number.trim())?;
    let bytes = u64::try_from(thousandths).ok().filter(|count| *count > 0)?.checked_mul(unit)? / 1000;
    Some(match bytes.div_ceil(MIB) {
        mebibytes if mebibytes % 1024 == 0 => format!("{}Gi", mebibytes / 1024),
        mebibytes => format!("{mebibytes}Mi"),
    })
}

pub(super) fn port(text: &str) -> Option<u16> {
    text.trim().parse().ok().filter(|port| *port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_has_the_unit_of_its_key() {
        let millis = |text| time(text, Duration::from_millis(1));
        assert_eq!(["10000", "1500", "1m30s", "500ms"].map(|text| millis(text).unwrap()), ["10s", "2s", "90s", "1s"]);
        assert_eq!(millis("soon"), None);
        let sizes = ["1024", "1.5GB", "512m", "2048mb"].map(|text| size(text, MIB).unwrap());
        assert_eq!(sizes, ["1Gi", "1536Mi", "512Mi", "2Gi"]);
        assert_eq!(["0", "-1g", "1 lot", ""].map(|text| size(text, MIB)), [None, None, None, None]);
    }
}
