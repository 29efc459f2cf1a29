//! What a caller may have at once. IO: none.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use bko_runtime::lock;
use prometheus_client::metrics::gauge::Gauge;

use crate::{Outcome, Problem, Reason};

/// Room for one kind of request.
pub struct Room {
    /// In the plural.
    what: &'static str,
    most: usize,
    most_of_one: usize,
    /// By caller.
    taken: Mutex<HashMap<String, usize>>,
    gauge: Gauge,
}

/// Taken until it is dropped.
pub struct Place {
    room: Arc<Room>,
    caller: String,
}

impl Room {
    /// With `most` places, of which one caller may have `most_of_one`. The gauge counts those that are taken.
    pub fn new(what: &'static str, most: usize, most_of_one: usize, gauge: Gauge) -> Arc<Self> {
        Arc::new(Self { what, most, most_of_one, taken: Mutex::default(), gauge })
    }

    /// Nobody waits for a place.
    ///
    /// # Errors
    /// When either limit is reached.
    pub fn take(self: &Arc<Self>, caller: &str) -> Outcome<Place> {
        let Self { what, most, most_of_one, taken, gauge } = &**self;
        let mut taken = lock(taken);
        if taken.get(caller).copied().unwrap_or_default() >= *most_of_one {
            let problem =
                Problem::new(Reason::TooMany, format!("you have reached the limit of {most_of_one} {what} at once"));
            return Err(problem.hint("close one of them, or wait until one finishes"));
        }
        if taken.values().sum::<usize>() >= *most {
            let problem = Problem::new(Reason::TooMany, format!("the server has reached its limit of {most} {what}"));
            return Err(problem.hint("try again in a moment"));
        }
        *taken.entry(caller.into()).or_default() += 1;
        gauge.inc();
        Ok(Place { room: Arc::clone(self), caller: caller.into() })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.room.gauge.dec();
        let mut taken = lock(&self.room.taken);
        if let Some(left) = taken.remove(&self.caller).map(|count| count - 1).filter(|left| *left > 0) {
            taken.insert(std::mem::take(&mut self.caller), left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_refused_beyond_either_limit_and_is_free_again_when_dropped() {
        let room = Room::new("streams", 3, 2, Gauge::default());
        let refusal = |caller| room.take(caller).err().map(|problem| problem.error).unwrap_or_default();
        let (first, _second) = (room.take("ana").unwrap(), room.take("ana").unwrap());
        assert_eq!(refusal("ana"), "you have reached the limit of 2 streams at once");
        let _third = room.take("ben").unwrap();
        assert_eq!(refusal("ben"), "the server has reached its limit of 3 streams");
        drop(first);
        assert_eq!(refusal("ana"), "");
    }
}
