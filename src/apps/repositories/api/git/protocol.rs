//! The lines around the pack of a push, as `gitprotocol-pack` describes them. IO: reads the start of a request.

use std::io;

use bko_apps_builder::Packs;
use bko_apps_core::settings_file::source::join;
use bko_base::printable::{self, printable};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::deploy::api::bodies::check_text;
use crate::ops::{Outcome, usage};
use crate::repositories::ops::push::Push;

const BRANCHES: [&str; 2] = ["refs/heads/main", "refs/heads/master"];
const CAPABILITIES: &str = "report-status side-band-64k delete-refs atomic ofs-delta push-options";
const FLUSH: &[u8] = b"0000";
/// Bytes of all that comes before the pack.
const LONGEST_START: u64 = 1 << 20;
const MOST_OPTIONS: usize = 32;
/// Bytes of a ref's name, so that its line of the report fits a packet.
const LONGEST_NAME: usize = 4096;
/// Bytes that one packet of a band holds.
const LONGEST_DATA: usize = 65_515;
/// The bands of the report, and of what people read.
const REPORT: u8 = 1;
const PROGRESS: u8 = 2;

/// What Git asks before it sends its pack.
#[derive(Debug, Default)]
pub(super) struct Commands {
    updates: Vec<Update>,
    is_shallow: bool,
    /// Those of `git push -o`.
    options: Vec<String>,
    /// Without them, a client gets only the report.
    has_bands: bool,
}

#[derive(Debug)]
struct Update {
    /// None for a ref that is created.
    old: Option<String>,
    /// None for one that is deleted.
    new: Option<String>,
    name: String,
}

fn packet(data: &[u8]) -> Vec<u8> {
    [format!("{:04x}", data.len() + 4).as_bytes(), data].concat()
}

fn section(lines: impl IntoIterator<Item = String>) -> Vec<u8> {
    let packets = lines.into_iter().flat_map(|line| packet(format!("{line}\n").as_bytes()));
    packets.chain(FLUSH.iter().copied()).collect()
}

/// Both branches are at the live commit, so a push to either names the commit whose history it leaves out.
pub(super) fn advertisement(live: Option<&str>) -> Vec<u8> {
    let [main, master] = BRANCHES;
    let refs = match live {
        Some(commit) => {
            let format = if commit.len() == 64 { "sha256" } else { "sha1" };
            vec![format!("{commit} {main}\0{CAPABILITIES} object-format={format}"), format!("{commit} {master}")]
        }
        None => vec![format!("{:040} capabilities^{{}}\0{CAPABILITIES} object-format=sha1 object-format=sha256", 0)],
    };
    [section(["# service=git-receive-pack".to_owned()]), section(refs)].concat()
}

async fn read_section(sent: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<String>> {
    let (mut lines, mut digits, mut length) = (Vec::new(), [0; 4], [0; 2]);
    loop {
        sent.read_exact(&mut digits).await?;
        if digits == FLUSH {
            return Ok(lines);
        }
        hex::decode_to_slice(digits, &mut length).map_err(io::Error::other)?;
        let length = u16::from_be_bytes(length).checked_sub(4).ok_or(io::ErrorKind::InvalidData)?;
        let mut line = vec![0; usize::from(length)];
        sent.read_exact(&mut line).await?;
        lines.push(String::from_utf8_lossy(&line).trim_end_matches('\n').to_owned());
    }
}

impl Update {
    fn parse(line: &str) -> Option<Self> {
        let [old, new, name] = <[&str; 3]>::try_from(Vec::from_iter(line.splitn(3, ' '))).ok()?;
        let object = |hash: &str| hash.bytes().any(|digit| digit != b'0').then(|| hash.to_owned());
        let is_right = Packs::is_hash(old) && Packs::is_hash(new) && name.len() <= LONGEST_NAME;
        is_right.then(|| Self { old: object(old), new: object(new), name: name.into() })
    }

    fn is_tag(&self) -> bool {
        self.name.starts_with("refs/tags/")
    }
}

impl Commands {
    /// Reads up to the pack, and nothing of it.
    pub(super) async fn read(sent: &mut (impl AsyncRead + Unpin)) -> Outcome<Self> {
        let wrong = || usage(format!("the body does not begin with Git's commands, of at most {LONGEST_START} bytes"));
        let (mut sent, mut all, mut has_options) = (sent.take(LONGEST_START), Self::default(), false);
        for line in read_section(&mut sent).await.map_err(|_| wrong())? {
            let (command, wishes) = line.split_once('\0').unwrap_or((line.as_str(), ""));
            all.has_bands |= wishes.split(' ').any(|wish| wish == "side-band-64k");
            has_options |= wishes.split(' ').any(|wish| wish == "push-options");
            if command.starts_with("shallow ") {
                all.is_shallow = true;
            } else {
                all.updates.push(Update::parse(command).ok_or_else(wrong)?);
            }
        }
        if has_options {
            all.options = read_section(&mut sent).await.map_err(|_| wrong())?;
        }
        Ok(all)
    }

    /// With `push.followTags`, Git sends them unasked.
    pub(super) fn has_tags(&self) -> bool {
        self.updates.iter().any(Update::is_tag)
    }

    /// The one deploy that they ask for.
    pub(super) fn push(&self) -> Outcome<Push> {
        let branches = Vec::from_iter(self.updates.iter().filter(|update| !update.is_tag()));
        let are_deployed = branches.iter().all(|one| BRANCHES.contains(&one.name.as_str()));
        let update = match branches.as_slice() {
            [] => {
                let hint = "to deploy the commit of a tag, run `git push REMOTE 'TAG^{commit}:refs/heads/main'`";
                return Err(usage("tags are not stored or deployed").hint(hint));
            }
            [update] if are_deployed => *update,
            _ if are_deployed => {
                return Err(usage("main and master are treated as the same branch here").hint("push only one of them"));
            }
            _ => {
                let hint = "to deploy another branch, run `git push REMOTE BRANCH:main`";
                return Err(usage("only main and master are deployed").hint(hint));
            }
        };
        let undeletable =
            || usage("the branch cannot be deleted").hint("to remove the app, run `bko-install app destroy`");
        let commit = update.new.clone().ok_or_else(undeletable)?;
        let mut push = Push { base: update.old.clone(), commit, is_shallow: self.is_shallow, ..Push::default() };
        if self.options.len() > MOST_OPTIONS {
            return Err(usage(format!("expected at most {MOST_OPTIONS} options")));
        }
        for option in &self.options {
            check_text("an option", Some(option))?;
            let wrong = |why: &str| usage(format!("the option \"{}\" {why}", printable::line(option, 100)));
            match option.split_once('=') {
                Some(("folder", way)) => {
                    push.folder = Some(join("", way).ok_or_else(|| wrong("points outside the repository"))?);
                }
                Some(("switch-to", addon)) => push.switch_to.push(addon.into()),
                None if option == "rehearse" => push.rehearse = true,
                // The audit trail has no options of a push.
                Some(("rehearse", _)) => {
                    let hint = "use `-o rehearse`; only `bko-install app deploy --rehearse=false` skips a rehearsal";
                    return Err(wrong("does not take a value").hint(hint));
                }
                _ => {
                    let hint = "the available options are `-o folder=DIR`, `-o switch-to=ADDON` and `-o rehearse`";
                    return Err(wrong("is unknown").hint(hint));
                }
            }
        }
        Ok(push)
    }

    fn band(&self, band: u8, data: &[u8]) -> Vec<u8> {
        let pieces = data.chunks(LONGEST_DATA).filter(|_| self.has_bands);
        pieces.flat_map(|piece| packet(&[&[band][..], piece].concat())).collect()
    }

    /// Git prints each line of it after `remote: `.
    pub(super) fn say(&self, text: &str) -> Vec<u8> {
        self.band(PROGRESS, format!("{}\n", printable(text)).as_bytes())
    }

    /// Shows nothing, and keeps proxies from cutting a silent answer.
    pub(super) fn keep_alive(&self) -> Vec<u8> {
        if self.has_bands { packet(&[REPORT]) } else { Vec::new() }
    }

    /// The end of the answer, which takes all refs or refuses all.
    pub(super) fn end(&self, refusal: Option<&str>) -> Vec<u8> {
        let verdicts = self.updates.iter().map(|Update { name, .. }| match refusal {
            Some(why) => format!("ng {name} {}", printable::line(why, 200)),
            None => format!("ok {name}"),
        });
        let report = section(["unpack ok".to_owned()].into_iter().chain(verdicts));
        if self.has_bands { [self.band(REPORT, &report), FLUSH.to_vec()].concat() } else { report }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: &str = "0000000000000000000000000000000000000000";
    const OLD: &str = "adc06fb216979dc1f418311d47beaa91eafe1486";
    const NEW: &str = "6972fb567768ab2ddaf904a96bdf1b87b1fc8bb8";

    async fn commands(updates: &[(&str, &str)], options: &[&str]) -> Commands {
        let mut lines = Vec::from_iter(updates.iter().map(|(new, name)| format!("{OLD} {new} refs/{name}")));
        lines[0].push_str("\0 report-status side-band-64k push-options");
        let sent = [section(lines), section(options.iter().map(|option| (*option).to_owned()))].concat();
        Commands::read(&mut sent.as_slice()).await.unwrap()
    }

    #[tokio::test]
    async fn a_request_of_git_is_read_up_to_its_pack() {
        let wishes = "report-status side-band-64k push-options object-format=sha1";
        let sent = format!("0035shallow {OLD}\n00a2{NONE} {OLD} refs/heads/main\0 {wishes}0000000cfolder=x0000PACK");
        let mut rest = sent.as_bytes();
        let push = Commands::read(&mut rest).await.unwrap().push().unwrap();
        assert_eq!(push, Push { commit: OLD.into(), is_shallow: true, folder: Some("x".into()), ..Push::default() });
        assert_eq!(rest, b"PACK");
    }

    #[tokio::test]
    async fn a_push_can_ask_for_a_rehearsal_and_cannot_skip_one() {
        let main = [(NEW, "heads/main")];
        assert!(commands(&main, &["rehearse"]).await.push().unwrap().rehearse);
        let refusal = commands(&main, &["rehearse=false"]).await.push().unwrap_err();
        assert!(refusal.hint.unwrap().contains("app deploy --rehearse=false"));
    }

    #[tokio::test]
    async fn what_is_no_request_of_git_is_refused() {
        let long = [packet(b"shallow a").repeat(100_000), FLUSH.to_vec()].concat();
        let short = section([format!("{OLD} 6972fb5 refs/heads/main")]);
        for mut sent in [&b""[..], b"{}{}", b"0003", b"00ffab", b"0005a0000", long.as_slice(), short.as_slice()] {
            assert!(Commands::read(&mut sent).await.is_err());
        }
    }

    #[tokio::test]
    async fn one_of_two_branches_is_deployed_and_tags_may_come_along() {
        let taken = commands(&[(NEW, "tags/v1"), (NEW, "heads/master")], &["folder=./", "switch-to=db"]).await;
        let want = Push { base: Some(OLD.into()), commit: NEW.into(), folder: Some(String::new()), ..Push::default() };
        assert_eq!(taken.push().unwrap(), Push { switch_to: vec!["db".into()], ..want });
        let main = (NEW, "heads/main");
        for (updates, options, want) in [
            (vec![(NEW, "heads/$(id)")], vec![], "only main and master"),
            (vec![(NEW, "tags/v1")], vec![], "'TAG^{commit}:refs/heads/main'"),
            (vec![main, (NEW, "heads/other")], vec![], "only main and master"),
            (vec![main, (NEW, "heads/master")], vec![], "only one of them"),
            (vec![(NONE, "heads/main")], vec![], "cannot be deleted"),
            (vec![main], vec!["folder=../a"], "points outside"),
            (vec![main], vec!["ci.skip"], "\"ci.skip\" is unknown"),
        ] {
            let said = commands(&updates, &options).await.push().unwrap_err().into_problem().line();
            assert!(said.contains(want), "want {want}: {said}");
        }
    }

    #[tokio::test]
    async fn no_text_breaks_out_of_its_packet() {
        let mut commands = commands(&[(NEW, "heads/main")], &[]).await;
        let report = "000eunpack ok\n001bng refs/heads/main a b\n0000";
        assert_eq!(commands.end(Some("a\nb")), format!("0032\x01{report}0000").as_bytes());
        assert_eq!(commands.say("\x1b"), "0009\x02\u{fffd}\n".as_bytes());
        let long = commands.say(&"a".repeat(LONGEST_DATA));
        assert!(long.starts_with(b"fff0\x02a") && long.ends_with(b"a0006\x02\n"));
        commands.has_bands = false;
        assert_eq!([commands.say("a"), commands.keep_alive(), commands.end(Some("a b"))].concat(), report.as_bytes());
    }
}
