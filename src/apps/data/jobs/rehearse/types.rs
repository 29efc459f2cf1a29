//! Decides whether a column's new type is narrower than its old one.
//!
//! In: two types as PostgreSQL's `format_type` prints them. Out: a verdict. IO: none.

const UNLIMITED: i64 = i64::MAX;

/// What a type can hold. Larger numbers mean more.
enum Capacity {
    /// Digits before the point, after the point, and significant ones.
    Number([i64; 3]),
    /// Characters.
    Text(i64),
    /// Whether there is a date, and the precision of the time of day, where 0 is none.
    Time([i64; 2]),
    Other,
}

fn capacity(type_name: &str) -> Capacity {
    let type_name = type_name.trim_end_matches("[]");
    let (name, modifiers) = type_name.split_once('(').unwrap_or((type_name, ""));
    let modifiers = Vec::from_iter(modifiers.split([',', ')']).filter_map(|number| number.parse::<i64>().ok()));
    let first = modifiers.first().copied();
    let time_of_day = 1 + first.unwrap_or(6);
    match (name.split(' ').next().unwrap_or_default(), modifiers.as_slice()) {
        ("smallint", _) => Capacity::Number([5, 0, 5]),
        ("integer", _) => Capacity::Number([10, 0, 10]),
        ("bigint", _) => Capacity::Number([19, 0, 19]),
        ("real", _) => Capacity::Number([39, 38, 6]),
        ("double", _) => Capacity::Number([309, 308, 15]),
        ("numeric", &[precision, scale]) => Capacity::Number([precision - scale, scale, precision]),
        ("numeric", _) => Capacity::Number([UNLIMITED; 3]),
        ("text" | "citext" | "character" | "bpchar", _) => Capacity::Text(first.unwrap_or(UNLIMITED)),
        ("date", _) => Capacity::Time([1, 0]),
        ("time", _) => Capacity::Time([0, time_of_day]),
        ("timestamp", _) => Capacity::Time([1, time_of_day]),
        _ => Capacity::Other,
    }
}

/// Whether `new` is known to be unable to hold some value of `old`.
pub(super) fn is_narrower(old: &str, new: &str) -> bool {
    let shrinks = |old: &[i64], new: &[i64]| old.iter().zip(new).any(|(old, new)| new < old);
    match (capacity(old), capacity(new)) {
        (Capacity::Number(old), Capacity::Number(new)) => shrinks(&old, &new),
        (Capacity::Time(old), Capacity::Time(new)) => shrinks(&old, &new),
        (Capacity::Text(old), Capacity::Text(new)) => new < old,
        (Capacity::Text(_), _) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_is_narrower_in_one_direction() {
        for (wide, narrow) in [
            ("bigint", "integer"),
            ("numeric(12,2)", "integer"),
            ("numeric", "numeric(10,2)"),
            ("double precision", "real"),
            ("text", "character varying(20)"),
            ("character varying(20)[]", "character varying(5)[]"),
            ("text", "uuid"),
            ("timestamp with time zone", "date"),
            ("timestamp without time zone", "timestamp(0) without time zone"),
        ] {
            assert!(is_narrower(wide, narrow) && !is_narrower(narrow, wide), "{wide} and {narrow}");
        }
        assert!(is_narrower("numeric(10,2)", "integer") && !is_narrower("json", "jsonb"));
    }
}
