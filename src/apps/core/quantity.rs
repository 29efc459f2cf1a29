//! Amounts of CPU and memory, and lengths of time. Pure.

use std::time::Duration;

use bko_base::printable;
use bko_base::quantity::Quantity;

use crate::api::Resources;

/// A quantity in thousandths of its unit.
pub fn millis(text: &str) -> Option<i128> {
    i128::try_from(Quantity::parse(text)?.millis()).ok().filter(|millis| *millis < 10_i128.pow(24))
}

/// A mebibyte in thousandths of a byte.
pub const MI: i128 = 1000 << 20;
/// The definition of a Volume allows no longer size.
const LONGEST_SIZE: usize = 32;

/// Reads the size of a disk or a quota, rounded up to whole bytes. The result and `least` are in thousandths of a byte.
///
/// # Errors
/// What is expected. A number without a unit means bytes, so a small one is reported as lacking its unit.
pub fn bytes(text: &str, least: i128) -> Result<i128, String> {
    let found = printable::line(text, LONGEST_SIZE);
    let has_unit = text.ends_with(['i', 'k', 'M', 'G', 'T']);
    match millis(text).filter(|_| text.len() <= LONGEST_SIZE) {
        Some(size) if size >= least => Ok((size + 999) / 1000 * 1000),
        Some(_) if has_unit => Err(format!("expected at least {}, found \"{found}\"", show("storage", least))),
        _ => Err(format!("expected a number with the unit Mi, Gi or Ti, such as 5Gi, found \"{found}\"")),
    }
}

/// Thousandths as Kubernetes writes them: with a binary suffix for `memory` and `storage`.
pub fn show(resource: &str, millis: i128) -> String {
    if millis % 1000 != 0 {
        return format!("{millis}m");
    }
    let (whole, is_bytes) = (millis / 1000, resource.ends_with("memory") || resource.ends_with("storage"));
    let mut units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)].into_iter();
    match units.find(|(_, unit)| is_bytes && whole != 0 && whole % unit == 0) {
        Some((suffix, unit)) => format!("{}{suffix}", whole / unit),
        None => whole.to_string(),
    }
}

/// CPU and memory, in thousandths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts {
    /// Of a core.
    pub cpu: i128,
    /// Of a byte.
    pub memory: i128,
}

impl Amounts {
    /// Reads both.
    ///
    /// # Errors
    /// Which is wrong, and what is wanted. Less than 4Mi is taken for a missing or mistaken unit.
    pub fn parse(cpu: &str, memory: &str) -> Result<Self, String> {
        let cores = millis(cpu).filter(|cpu| (1..=1_000_000).contains(cpu));
        let bytes = millis(memory).filter(|memory| *memory >= 4000 << 20);
        Ok(Self {
            cpu: cores.ok_or_else(|| format!("cpu: expected cores, such as 250m or 2, found \"{cpu}\""))?,
            memory: bytes.ok_or_else(|| format!("memory: expected at least 4Mi, such as 512Mi, found \"{memory}\""))?,
        })
    }
}

impl Resources {
    /// An amount by a name that a ResourceQuota uses, such as `limits.cpu`. `pods` is one.
    pub fn amount(&self, name: &str) -> Option<i128> {
        let (list, resource) = match name.split_once('.') {
            _ if matches!(name, "pods" | "count/pods") => return Some(1000),
            Some(("limits", resource)) => (&self.limits, resource),
            Some(("requests", resource)) => (&self.requests, resource),
            Some(_) => return None,
            None => (&self.requests, name),
        };
        millis(&text(list.get(resource)?))
    }

    /// From amounts.
    pub fn of(requests: Amounts, limits: Amounts) -> Self {
        let list = |Amounts { cpu, memory }| {
            let entry = |(name, amount): (&str, i128)| (name.to_owned(), Number::String(show(name, amount)));
            [("cpu", cpu), ("memory", memory)].map(entry).into()
        };
        Self { requests: list(requests), limits: list(limits) }
    }
}

type Number = k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// A quantity that may have been written as a number.
pub fn text(number: &Number) -> String {
    match number {
        Number::Int(number) => number.to_string(),
        Number::String(text) => text.clone(),
    }
}

/// A duration of a spec in whole seconds, rounded up, or the default.
pub fn seconds(text: Option<&String>, default: i32) -> i32 {
    let whole = |duration: Duration| i32::try_from(duration.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
    text.and_then(|text| humantime::parse_duration(text).ok()).map_or(default, whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_shown_as_kubernetes_shows_them() {
        let shown = |resource, text| show(resource, millis(text).unwrap());
        assert_eq!([shown("cpu", "1000m"), shown("cpu", "0.25"), shown("cpu", "1024")], ["1", "250m", "1024"]);
        assert_eq!([shown("limits.memory", "1.5Gi"), shown("memory", "1G")], ["1536Mi", "1000000000"]);
    }

    #[test]
    fn swapped_units_are_refused() {
        assert!(Amounts::parse("512Mi", "512Mi").unwrap_err().starts_with("cpu"));
        assert!(Amounts::parse("1", "512m").unwrap_err().starts_with("memory"));
    }

    #[test]
    fn a_size_needs_a_known_unit_and_its_minimum() {
        for text in ["10", "0", "1GB", "5GB", "5gi", "5 Gi", "512m", "-1Gi", ""] {
            let want = format!("expected a number with the unit Mi, Gi or Ti, such as 5Gi, found \"{text}\"");
            assert_eq!(bytes(text, 512 * MI), Err(want));
        }
        assert_eq!(bytes("511Mi", 512 * MI).unwrap_err(), "expected at least 512Mi, found \"511Mi\"");
        for (text, want) in
            [("512Mi", 1 << 29), ("1G", 1_000_000_000), ("2147483648", 1 << 31), ("1.2Gi", 1_288_490_189)]
        {
            assert_eq!(bytes(text, 512 * MI), Ok(want * 1000), "{text}");
        }
    }
}
