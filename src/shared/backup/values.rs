//! Counts the values of JSON before a parser builds them, since they take up to a hundred times their text. IO: none.

use std::io::{self, Read};

/// What an object with members counts as. The first node of its map takes the memory of so many other values.
const OBJECT: u64 = 8;

/// About how many values the text has. It stops reading once they are more than `most`.
pub(crate) fn count(mut text: impl Read, most: u64) -> io::Result<u64> {
    let (mut counter, mut buffer) = (Counter { values: 1, ..Counter::default() }, vec![0; 64 << 10]);
    while counter.values <= most {
        let length = text.read(&mut buffer)?;
        if length == 0 {
            break;
        }
        buffer[..length].iter().for_each(|byte| counter.add(*byte));
    }
    Ok(counter.values)
}

#[derive(Default)]
struct Counter {
    values: u64,
    is_in_string: bool,
    is_escaped: bool,
    /// No member has followed the last `{` yet.
    is_object_empty: bool,
}

impl Counter {
    fn add(&mut self, byte: u8) {
        match (self.is_in_string, byte) {
            (true, _) if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b',' | b'[') => self.values += 1,
            (false, b'{') => self.is_object_empty = true,
            (false, b'}') => self.is_object_empty = false,
            (false, b':') if self.is_object_empty => {
                self.values += OBJECT;
                self.is_object_empty = false;
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_count_and_the_text_of_strings_does_not() {
        let of = |text: &str| count(text.as_bytes(), 100).unwrap();
        assert_eq!([of("1"), of("[1, 2, {}]"), of(r#"{"a": 1, "b": {"c": 2}}"#)], [1, 4, 18]);
        assert_eq!([of(r#"["[,{:\",", "\\", 3]"#), of(r#""\\\"[[[""#)], [4, 1]);
        assert!(count(io::repeat(b'['), 100).unwrap() > 100);
    }
}
