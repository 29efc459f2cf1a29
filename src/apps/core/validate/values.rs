//! The limits of variables. No message repeats a part of a value.

/// Linux starts no program with a longer `NAME=VALUE`.
pub const LONGEST_VARIABLE: usize = 128 << 10;
/// What a Secret holds.
const ALL_VARIABLES: usize = 1 << 20;
/// A release's Secret lists the names in an annotation, and all its annotations may have 256 KiB.
const ALL_NAMES: usize = 250 << 10;

/// Checks that a program can be started with a variable.
///
/// # Errors
/// Its name, and the limit.
pub fn value(name: &str, value: &[u8]) -> Result<(), String> {
    if name.len() + "=".len() + value.len() >= LONGEST_VARIABLE {
        return Err(format!("{name} is larger than 128 KiB, so no program could start with it"));
    }
    if value.contains(&0) {
        return Err(format!("{name} contains a null character, which environment variables cannot hold"));
    }
    Ok(())
}

/// The size of a set of variables.
#[derive(Debug, Default)]
pub struct Total {
    names: usize,
    values: usize,
}

impl Total {
    /// That of these names and values.
    pub fn of<'a>(variables: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Self {
        let mut total = Self::default();
        variables.into_iter().for_each(|(name, value)| total.add(name, value));
        total
    }

    /// Counts a variable.
    pub fn add(&mut self, name: &str, value: &[u8]) {
        self.names += name.len() + ",".len();
        self.values += value.len();
    }

    /// Takes back one that was counted.
    pub fn remove(&mut self, name: &str, value: &[u8]) {
        self.names = self.names.saturating_sub(name.len() + ",".len());
        self.values = self.values.saturating_sub(value.len());
    }

    /// Checks that a release can hold them.
    ///
    /// # Errors
    /// The limit that they exceed.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.values > ALL_VARIABLES {
            return Err("all variables together exceed 1 MiB, which is the size limit of a Secret");
        }
        if self.names > ALL_NAMES {
            return Err("the names of all variables together exceed 250 KiB");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_variable_is_the_one_that_linux_takes() {
        // With `A=` and the null byte that ends it.
        assert_eq!(value("A", &vec![b'x'; LONGEST_VARIABLE - 3]), Ok(()));
        assert!(value("A", &vec![b'x'; LONGEST_VARIABLE - 2]).unwrap_err().starts_with("A is larger than 128 KiB"));
    }

    #[test]
    fn values_and_names_each_have_a_sum() {
        let mut total = Total::of([("A", &vec![b'x'; ALL_VARIABLES][..])]);
        assert_eq!(total.check(), Ok(()));
        total.add("B", b"x");
        assert!(total.check().unwrap_err().contains("1 MiB"));
        total.remove("B", b"x");
        assert_eq!(total.check(), Ok(()));
        assert!(Total::of(std::iter::repeat_n(("NAME", &b""[..]), 60_000)).check().unwrap_err().contains("names"));
    }
}
