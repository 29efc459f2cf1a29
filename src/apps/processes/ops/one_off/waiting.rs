//! The container of a command that has a terminal. It only waits while the command runs beside it, and then exits with
//! the command's code, because the app's log reports the container's. Shell.

use std::time::Duration;

use kube::api::AttachParams;
use tokio::io::AsyncWriteExt as _;

use super::CONTAINER;
use crate::ops::context::Context;
use crate::processes::ops::exec::{Channels, End};

/// Exits with the code that it reads. Without one it exits as if by SIGTERM, which the log calls stopped.
pub(super) const SCRIPT: &str = r#"trap 'exit "${code:-143}"' TERM; read -r code; exit "${code:-143}""#;
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Gives the container the command's code, and waits until it has exited. A failure changes only the line in the log.
pub(super) async fn finish(ctx: &Context, pod: &str, end: &End) {
    let (End::Code(code) | End::NotStarted(code, _)) = end;
    let exit = async {
        // With the output attached, the runtime ends the session when the container exits.
        let params = AttachParams::default().container(CONTAINER).stdin(true).stdout(true).stderr(false);
        let mut channels = Channels::open(ctx, pod, None, &params).await.ok()?;
        channels.stdin.write_all(format!("{code}\n").as_bytes()).await.ok()?;
        (&mut channels.status).await.ok()
    };
    let _ = tokio::time::timeout(EXIT_TIMEOUT, exit).await;
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::SCRIPT;
    use crate::processes::ops::one_off::SHELL;

    #[test]
    fn the_container_exits_with_the_code_that_it_is_given() {
        for (given, want) in [("0\n", 0), ("4\n", 4), ("", 143)] {
            let mut shell = Command::new(SHELL).args(["-c", SCRIPT]).stdin(Stdio::piped()).spawn().unwrap();
            shell.stdin.take().unwrap().write_all(given.as_bytes()).unwrap();
            assert_eq!(shell.wait().unwrap().code(), Some(want), "{given:?}");
        }
    }
}
