//! Which kind of world a seed is.

use crate::farm::plot::{DISCARD_PLOTS, PLOTS, Plot};

/// The first seed of the worlds that discard caches. The seeds of all other worlds lie below it.
pub(crate) const DISCARDS: u64 = 10_000_000;

/// A kind of world.
#[derive(Clone, Copy)]
pub(crate) enum Theme {
    /// A storm of some minutes over one project.
    One,
    /// A storm of hours over one project.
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
        matches!(self, Self::Discards) || self.name().starts_with("discard_expiry")
    }

    fn name(self) -> &'static str {
        match self {
            Self::One => "one_project",
            Self::Hours => "hours",
            Self::Several => "several_projects",
            Self::Discards => "discard_storm",
            Self::Plot(plot, _) => plot.name,
        }
    }

    /// The name of the test that plays this theme.
    pub(crate) fn test(self) -> String {
        if let Self::Plot(plot, _) = self { format!("plot::{}", plot.name) } else { self.name().to_owned() }
    }

    /// Every theme once.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let plots = PLOTS.iter().chain(DISCARD_PLOTS).map(|plot| Self::Plot(plot, 0));
        [Self::One, Self::Hours, Self::Several, Self::Discards].into_iter().chain(plots)
    }

    /// This theme's seeds, in their order and without end.
    pub(crate) fn seeds(self) -> impl Iterator<Item = u64> + Send {
        let first = if self.discards() { DISCARDS } else { 0 };
        (first..).filter(move |seed| Self::of(*seed).name() == self.name())
    }
}
