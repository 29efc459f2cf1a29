use super::*;

const OLD: &str = "0.3.0";
const NEW: &str = "0.3.1";

/// A server and its cluster. Each write may be the last one before a kill.
struct World {
    state: State,
    installed: Installed,
    executable: &'static str,
    has_release: bool,
    /// The step that this release cannot pass.
    failing: Option<Step>,
    writes_until_kill: u64,
}

impl World {
    fn new(failing: Option<Step>) -> Self {
        let installed = Installed { revision: 4, version: OLD.into(), is_complete: true };
        let state =
            State { running: Some(Journal::new(&installed, NEW, "ab", Timestamp::UNIX_EPOCH)), ..State::default() };
        Self { state, installed, executable: OLD, has_release: true, failing, writes_until_kill: 0 }
    }

    /// `None` if the run is killed first.
    fn write(&mut self, change: impl FnOnce(&mut Self)) -> Option<()> {
        self.writes_until_kill = self.writes_until_kill.checked_sub(1)?;
        change(self);
        Some(())
    }

    fn install(&mut self, version: &str, succeeds: bool) -> Option<()> {
        if self.installed.version == version && self.installed.is_complete {
            return Some(());
        }
        let intent = Installed { revision: self.installed.revision + 1, version: version.into(), is_complete: false };
        self.write(|world| world.installed = intent)?;
        self.write(|world| world.installed.is_complete = succeeds)
    }

    fn step(&mut self, step: Step) -> Option<Result<(), Setback>> {
        let succeeds = self.failing != Some(step);
        match step {
            Step::Apply => self.install(NEW, succeeds)?,
            Step::Rollback => self.install(OLD, succeeds)?,
            Step::Replace => self.write(|world| (world.executable, world.has_release) = (NEW, false))?,
            Step::Prepare | Step::Check => self.write(|_| {})?,
        }
        Some(if succeeds { Ok(()) } else { Err(Setback::Release("it broke".into())) })
    }

    /// One run of `cluster upgrade`, as `src/installer/upgrade/drive.rs` has it.
    fn run(&mut self, is_resumed: bool, writes_until_kill: u64) -> Option<()> {
        self.writes_until_kill = writes_until_kill;
        let (mut journal, executable) = (self.state.running.clone()?, self.executable);
        journal.resumes += u32::from(is_resumed);
        let ending = loop {
            let observed =
                Observed { executable, installed: Some(self.installed.clone()), has_release: self.has_release };
            match journal.next(&observed) {
                Next::Run(step) => journal.step = step,
                Next::End(ending) => break ending,
                Next::Refuse => panic!("the server's own executable refuses {journal:?}"),
            }
            self.write(|world| world.state.running = Some(journal.clone()))?;
            if let Some(ending) = journal.advance(self.step(journal.step)?) {
                break ending;
            }
        };
        self.write(|world| world.state.end(&journal, &ending, Timestamp::UNIX_EPOCH))
    }

    fn kinds(&self) -> Vec<Kind> {
        self.state.events.iter().map(|event| event.kind).collect()
    }
}

#[test]
fn killed_anywhere_and_however_often_it_ends_on_one_version_with_one_event() {
    let mut seed = 1_u64;
    let mut below = |limit: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % limit
    };
    let mut seen = BTreeSet::new();
    for failing in [None, Some(Step::Prepare), Some(Step::Apply), Some(Step::Check)] {
        // No run has this many writes, so the first kill falls on every point.
        for first_kill in (0..14).cycle().take(1400) {
            let (mut world, kills, loses_files) = (World::new(failing), below(10), below(10) == 0);
            let is_killed = world.run(false, first_kill).is_none();
            world.has_release &= !loses_files;
            for _ in 0..kills {
                world.run(true, below(5));
            }
            world.run(true, u64::MAX);

            let (case, kinds) = (format!("{failing:?} {first_kill} {kills}: {:?}", world.state), world.kinds());
            assert!(world.state.running.is_none() && kinds.len() == 1, "{case}");
            assert!(world.installed.is_complete && world.installed.version == world.executable, "{case}");
            assert_eq!(kinds == [Kind::Upgraded], world.executable == NEW, "{case}");
            assert_eq!(kinds == [Kind::Failed], world.state.failed == [NEW], "{case}");
            match failing {
                Some(_) => assert!(world.executable == OLD && (is_killed || kinds == [Kind::Failed]), "{case}"),
                None if kills < u64::from(MAX_RESUMES) && !loses_files => assert_eq!(world.executable, NEW, "{case}"),
                None => assert!(world.state.failed.is_empty(), "{case}"),
            }
            assert!(kinds != [Kind::Failed] || world.state.events[0].message.ends_with(": it broke"), "{case}");
            seen.insert(format!("{kinds:?}"));
        }
    }
    assert_eq!(Vec::from_iter(seen), ["[Failed]", "[Interrupted]", "[Upgraded]"]);
}

#[test]
fn a_rollback_that_keeps_failing_is_left_to_a_person_with_both_causes() {
    let mut world = World::new(Some(Step::Rollback));
    world.installed = Installed { revision: 5, version: NEW.into(), is_complete: false };
    let journal = world.state.running.as_mut().unwrap();
    journal.step = Step::Apply;
    journal.advance(Err(Setback::Release("no pod starts".into())));
    world.run(false, u64::MAX).unwrap();
    assert_eq!((world.kinds(), world.installed.revision), (vec![Kind::RollbackFailed], 8));
    let event = &world.state.events[0];
    assert!(event.message.contains("it broke") && event.message.contains("no pod starts"), "{event:?}");
}

#[test]
fn a_failed_backup_or_an_init_that_has_changed_nothing_only_postpones_the_release() {
    for (step, setback) in [
        (Step::Prepare, Setback::Other("the disk is full".into())),
        (Step::Apply, Setback::Release("the registry does not answer".into())),
    ] {
        let mut world = World::new(None);
        let journal = world.state.running.as_mut().unwrap();
        journal.step = step;
        journal.advance(Err(setback));
        world.run(false, u64::MAX).unwrap();
        assert_eq!((world.kinds(), world.installed.revision), (vec![Kind::Blocked], 4), "{step}");
        assert!(world.state.failed.is_empty() && world.state.is_postponed(NEW, Timestamp::UNIX_EPOCH), "{step}");
    }
}

#[test]
fn an_app_that_fails_on_both_versions_counts_against_the_release_only_the_second_time() {
    let uids = |names: &str| BTreeSet::from_iter(names.chars().map(String::from));
    for (on_new, on_old, is_marked) in [("a", "a", [false, true]), ("ab", "a", [true, true]), ("", "a", [true, true])] {
        let mut state = World::new(None).state;
        let mut journal = Journal { step: Step::Check, failing_apps: uids(on_new), ..state.running.clone().unwrap() };
        journal.advance(Err(Setback::Release("it broke".into())));
        journal.note_lasting_outage(&uids(on_old), "app a answers 500");
        for is_marked in is_marked {
            state.end(&journal, &Ending::RolledBack, Timestamp::UNIX_EPOCH);
            assert_eq!(state.failed == [NEW], is_marked, "{on_new} {on_old}");
            assert!(is_marked || state.is_postponed(NEW, Timestamp::UNIX_EPOCH));
        }
        let Event { kind, message, .. } = &state.events[0];
        assert!(*kind == Kind::Failed && message.ends_with("it broke; on 0.3.0 too, app a answers 500"), "{message}");
    }
}

#[test]
fn what_a_person_has_done_meanwhile_is_not_overwritten_with_the_release() {
    let journal = Journal { step: Step::Apply, ..World::new(None).state.running.unwrap() };
    let taken_over = |version: &str| Next::End(Ending::TakenOver(version.into()));
    for (executable, version, is_complete, next) in [
        (OLD, OLD, true, Next::Run(Step::Rollback)),
        (OLD, "0.4.0", true, taken_over("0.4.0")),
        (NEW, NEW, true, taken_over(NEW)),
        (NEW, NEW, false, Next::Refuse),
        ("0.4.0", NEW, true, Next::Refuse),
    ] {
        let installed = Some(Installed { revision: 6, version: version.into(), is_complete });
        assert_eq!(
            journal.next(&Observed { executable, installed, has_release: true }),
            next,
            "{executable} {version}"
        );
    }
}
