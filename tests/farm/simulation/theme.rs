//! Which kind of world a seed is.

use crate::plot::{DISCARD_PLOTS, PLOTS, Plot};

/// The first seed of the worlds that discard caches. The seeds of all other worlds lie below it.
pub(crate) const DISCARDS: u64 = 10_000_000;

/// A kind of world.
#[derive(Clone, Copy)]
pub(crate) enum Theme {
    /// A storm of some minutes over one project.
    One,
    /// A storm of hours over one project. It costs as much as twenty short ones.
    Hours,
    /// A storm over several projects, with clones, volumes and a short queue.
    Several,
    /// A storm over several projects, in which caches are reset and expire.
    Discards,
    /// One aimed fault, and how many seeds before this one play the same plot.
    Plot(&'static Plot, u64),
}

impl Theme {
    /// Of a hundred seeds, 79 have one project, one lasts for hours, 10 have several projects and 10 are plots.
    pub(crate) fn of(seed: u64) -> Self {
        if let Some(number) = seed.checked_sub(DISCARDS) {
            return Self::of_discards(number);
        }
        let (turn, plots) = (seed / 10, PLOTS.len() as u64);
        match seed % 10 {
            9 => Self::Plot(&PLOTS[usize::try_from(turn % plots).unwrap()], turn / plots),
            8 => Self::Several,
            7 if turn % 10 == 0 => Self::Hours,
            _ => Self::One,
        }
    }

    /// Each round has every plot once, and then a storm.
    fn of_discards(number: u64) -> Self {
        let themes = DISCARD_PLOTS.len() as u64 + 1;
        let plot = DISCARD_PLOTS.get(usize::try_from(number % themes).unwrap());
        plot.map_or(Self::Discards, |plot| Self::Plot(plot, number / themes))
    }

    /// Whether caches are discarded in this world. It then has a bucket too.
    pub(crate) fn discards(self) -> bool {
        self.name().starts_with("discard")
    }

    /// Whether caches expire in this world.
    pub(crate) fn expires(self) -> bool {
        matches!(self, Self::Discards) || self.name().starts_with("discard-expiry")
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::One => "one-project",
            Self::Hours => "hours",
            Self::Several => "several-projects",
            Self::Discards => "discard-storm",
            Self::Plot(plot, _) => plot.name,
        }
    }

    /// The first `count` seeds of the themes whose names begin with `prefix`, or of all "plots".
    pub(crate) fn seeds(prefix: &str, count: u64) -> Vec<u64> {
        let fits = |seed: &u64| Self::of(*seed).name().starts_with(prefix) || (prefix == "plots" && seed % 10 == 9);
        let first = if prefix.starts_with("discard") { DISCARDS } else { 0 };
        assert!((first..first + 10 * PLOTS.len() as u64).any(|seed| fits(&seed)), "no theme is named {prefix:?}");
        (first..).filter(fits).take(count.try_into().unwrap()).collect()
    }
}
