//! Draws the steps of a request on a terminal, in place. Shell.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bko_engine::cli::screen::line::Mark;
use bko_engine::cli::screen::{Screen, Size, size};
use bko_runtime::lock;

use super::steps::Steps;
use crate::cli::session::Cli;
use crate::ops::{Event, instant};

/// How often it looks whether anything is to be drawn.
const EVERY: Duration = Duration::from_millis(100);

pub(crate) struct Live {
    steps: Arc<Mutex<Steps>>,
    screen: Screen,
    began: Instant,
}

impl Live {
    /// None if progress is wanted as plain lines.
    pub(crate) fn start(cli: &Cli) -> Option<Self> {
        let screen = cli.screen()?;
        let steps = Arc::new(Mutex::new(Steps::new(cli.terminal.colour(&cli.global))));
        Some(Self { steps, screen, began: instant() })
    }

    pub(crate) fn events(&self) -> impl Fn(Event) + Send + Sync + use<> {
        let (steps, began) = (self.steps.clone(), self.began);
        move |event| lock(&steps).take(event, began.elapsed())
    }

    /// Draws until the work has ended. `mark` says what that makes of the last step, which stays on the screen.
    pub(crate) async fn during<T>(self, work: impl Future<Output = T>, mark: impl FnOnce(&T) -> Mark) -> T {
        let (mut work, mut drawn) = (pin!(work), (Vec::new(), size()));
        loop {
            let Ok(outcome) = tokio::time::timeout(EVERY, &mut work).await else {
                self.draw(&mut drawn);
                continue;
            };
            lock(&self.steps).end(mark(&outcome), self.began.elapsed());
            self.draw(&mut drawn);
            return outcome;
        }
    }

    fn draw(&self, drawn: &mut (Vec<String>, Size)) {
        let size = size();
        let (past, block) = lock(&self.steps).frame(size, self.began.elapsed());
        if !past.is_empty() || block != drawn.0 || size != drawn.1 {
            self.screen.say_and_show(&past.join("\n"), block.clone());
            *drawn = (block, size);
        }
    }
}
