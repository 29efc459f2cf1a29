//! Stops a test program that has passed its deadline, with all that it has started.

use std::os::fd::OwnedFd;
use std::time::Duration;

use anyhow::Result;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::processes::descendants;

/// Asks the program to stop, so that a sandbox can clean up. After `grace` it kills what is left.
pub(crate) fn stop(program: Pid, grace: Duration) -> Result<()> {
    // Handles are taken first: an orphan is no longer found, and its id may become another process's.
    let below = descendants(program.as_raw_nonzero().get().try_into()?);
    let handle = |id: u32| pidfd_open(Pid::from_raw(id.try_into().ok()?)?, PidfdFlags::empty()).ok();
    let below: Vec<OwnedFd> = below.into_iter().filter_map(handle).collect();
    let program = pidfd_open(program, PidfdFlags::empty())?;
    pidfd_send_signal(&program, Signal::TERM)?;
    poll(&mut [PollFd::new(&program, PollFlags::IN)], Some(&Timespec::try_from(grace)?))?;
    for process in below.iter().chain([&program]) {
        // Most have ended by now.
        let _ = pidfd_send_signal(process, Signal::KILL);
    }
    Ok(())
}
