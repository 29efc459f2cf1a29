//! A command that ends before it has read its input. Pure.
//!
//! A connection with unread input never closes, and the command's exit code never arrives. So a shell around the command
//! marks its end in the error output, and reads on until the client has seen that mark and stopped sending.

use crate::processes::ops::one_off::in_shell;

const MARK: &[u8] = b"\x01bko-command-ended\n";
/// `exec` keeps the shell from taking the command for a word of its own.
const WATCH: &str = r#"(exec "$@"); code=$?; printf '\001bko-command-ended\n' >&2; cat >/dev/null 2>&1; exit $code"#;

/// The same command inside that shell.
pub(super) fn watched(command: Vec<String>) -> Vec<String> {
    in_shell(WATCH, command)
}

/// Takes the mark out of the error output, however that is cut into pieces.
#[derive(Default)]
pub(super) struct Sieve {
    /// The end of the last piece, which may be the start of the mark.
    held: Vec<u8>,
}

impl Sieve {
    /// Leaves in `piece` what is to be shown. Returns whether the command has ended.
    pub(super) fn pass(&mut self, piece: &mut Vec<u8>) -> bool {
        piece.splice(..0, self.held.drain(..));
        if let Some(start) = piece.windows(MARK.len()).position(|window| window == MARK) {
            piece.drain(start..start + MARK.len());
            return true;
        }
        let begun = (1..MARK.len()).find(|length| piece.ends_with(&MARK[..*length])).unwrap_or(0);
        self.held = piece.split_off(piece.len() - begun);
        false
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn the_mark_is_found_wherever_it_is_cut() {
        let all = [b"a\x01b", MARK].concat();
        for size in 1..=all.len() {
            let (mut sieve, mut shown, mut ends) = (Sieve::default(), Vec::new(), 0);
            for mut piece in all.chunks(size).map(<[u8]>::to_vec) {
                ends += u32::from(sieve.pass(&mut piece));
                shown.extend(piece);
            }
            assert_eq!((&shown[..], ends), (&b"a\x01b"[..], 1), "{size}");
        }
    }

    #[test]
    fn input_is_read_after_the_command_has_ended_and_its_code_stays() {
        let words = watched(["sh", "-c", "exit 3"].map(String::from).into());
        let mut command = Command::new(&words[0]);
        let mut child = command.args(&words[1..]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let written = child.stdin.take().unwrap().write_all(&vec![0; 1 << 20]);
        let output = child.wait_with_output().unwrap();
        assert_eq!((written.is_ok(), output.status.code(), &output.stderr[..]), (true, Some(3), MARK));
    }
}
