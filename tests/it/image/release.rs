//! The image of a release's archive, in `image` and in the verbs that render.

use std::io::Write as _;

use bko_base::VERSION;
use bko_engine::image::reference_in;
use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

fn tar_of(files: &[(String, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, *content).unwrap();
    }
    archive.into_inner().unwrap()
}

/// Laid out as `tests/tools/release.sh` does.
fn release(version: &str, platform: &Platform) -> Vec<u8> {
    let machine = if platform.arch == Arch::Amd64 { "x86_64" } else { "aarch64" };
    let within = |name| format!("bko-install-{version}-{machine}-linux/{name}");
    tar_of(&[
        (within("LICENSE-MIT"), b"terms"),
        (within("bko-install"), &std::fs::read(&platform.executable).unwrap()),
        (within("completions/_bko-install"), b"#compdef"),
    ])
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(bytes).unwrap();
    packer.finish().unwrap()
}

impl Fixture {
    fn file(&self, name: &str, content: &[u8]) -> String {
        std::fs::write(self.path(name), content).unwrap();
        self.path(name).display().to_string()
    }

    fn archive(&self, platform: &Platform) -> String {
        self.file(&format!("{}.tar.gz", platform.arch), &gzip(&release(VERSION, platform)))
    }

    /// Runs a command, which must leave no temporary file.
    fn bko(&self, args: &[&str]) -> Output {
        let scratch = tempfile::tempdir_in(self.dir.path()).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_bko-install"));
        let output = command.args(args).env_clear().env("TMPDIR", scratch.path()).output().unwrap();
        assert_eq!(scratch.path().read_dir().unwrap().count(), 0, "{args:?}");
        output
    }
}

#[test]
fn an_archive_gives_the_image_of_its_executable() {
    let fixture = Fixture::new();
    let platforms = [fixture.executable(Arch::Amd64, b"one"), fixture.executable(Arch::Arm64, &[7; 300_000])];
    let (amd64, arm64) = (fixture.archive(&platforms[0]), fixture.archive(&platforms[1]));
    let unzipped = fixture.file("arm64.tar", &release(VERSION, &platforms[1]));
    for second in [arm64.clone(), format!("arm64={arm64}"), unzipped] {
        let output = fixture.bko(&["image", "-o", "-", "--executable", &amd64, "--executable", &second]);
        assert!(output.status.success(), "{second}: {}", stderr(&output));
        assert!(output.stdout == image(&platforms, None).1, "{second}");
    }
}

#[test]
fn an_archive_that_is_not_this_release_s_is_refused() {
    let fixture = Fixture::new();
    let platform = fixture.executable(Arch::Amd64, &[3; 5000]);
    let (right, whole) = (fixture.archive(&platform), release(VERSION, &platform));
    let mut damaged = gzip(&whole);
    let checksum = damaged.len() - 8;
    damaged[checksum] ^= 1;
    let executable = format!("bko-install-{VERSION}-x86_64-linux/bko-install");
    let mut huge = tar::Header::new_gnu();
    huge.set_path(&executable).unwrap();
    huge.set_size(2 << 30);
    huge.set_cksum();
    let file = |name: &str, content: &[u8]| fixture.file(&format!("{name}.tar.gz"), content);
    let earlier =
        format!("the archive is release 0.0.1, but this executable is release {VERSION}\n\nhint: name the archive of");
    for (named, code, want) in [
        (vec![file("earlier", &gzip(&release("0.0.1", &platform)))], 1, &*earlier),
        (
            vec![file("foreign", &gzip(&tar_of(&[("README".into(), b"x")])))],
            1,
            "the archive has no file bko-install-VERSION",
        ),
        (vec![file("short", &whole[..4000])], 1, "the archive cannot be unpacked"),
        (vec![file("damaged", &damaged)], 1, "hint: compare the archive with its .sha256 file"),
        (vec![file("huge", &gzip(huge.as_bytes()))], 1, "the archive unpacks to more than 1024 MiB"),
        (vec![file("mac", &tar_of(&[(executable, b"\xcf\xfa\xed\xfe")]))], 1, "the file is not an ELF executable"),
        (vec![format!("arm64={right}")], 1, "amd64.tar.gz\" cannot be used for the arm64 image"),
        (vec![right.clone(), right.clone()], 2, "--executable names amd64 twice"),
        (vec!["nowhere.tar.gz".to_owned()], 1, "cannot read executable \"nowhere.tar.gz\""),
    ] {
        for verb in [&["image", "-o", "-"][..], &["images", "list"]] {
            let flags = Vec::from_iter(named.iter().flat_map(|one| ["--executable", one]));
            let output = fixture.bko(&[verb, &flags].concat());
            assert_eq!(output.status.code(), Some(code), "{verb:?} {named:?}: {}", stderr(&output));
            assert!(stderr(&output).contains(want) && output.stdout.is_empty(), "{named:?}: {}", stderr(&output));
        }
    }
}

#[test]
fn what_is_rendered_has_the_image_and_the_architectures_of_the_archives_alone() {
    let fixture = Fixture::new();
    let platforms = [fixture.executable(other(), b"theirs"), fixture.executable(native(), b"ours")];
    let archives = platforms.each_ref().map(|platform| format!("--executable={}", fixture.archive(platform)));
    let printed = |verb: &[&str], count: usize, more: &[&str]| {
        let archives = Vec::from_iter(archives[..count].iter().map(String::as_str));
        let output = fixture.bko(&[verb, &archives, more].concat());
        assert!(output.status.success(), "{}", stderr(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    let repository = "registry.example.org/bko-install";
    for count in [1, 2] {
        let lists = |more, image: &str| printed(&["images", "list"], count, more).lines().any(|line| line == image);
        let pushed = ["--set", &format!("images.repository={repository}")];
        assert!(lists(&[][..], &image(&platforms[..count], None).0.reference));
        assert!(lists(&pushed, &reference_in(&platforms[..count], repository).unwrap()));
    }

    let folder = fixture.path("export");
    printed(&["export", "--dir", folder.to_str().unwrap()], 1, &[]);
    let files = folder.read_dir().unwrap().filter_map(|entry| std::fs::read_to_string(entry.unwrap().path()).ok());
    let exported = String::from_iter(files);
    assert!(exported.contains(&format!("kubernetes.io/arch: \"{}\"", other())));
    assert!(!exported.contains(&format!("kubernetes.io/arch: \"{}\"", native())));

    let both = fixture.bko(&["images", "list", &archives[0], "--image", "registry.example.org/other:1"]);
    assert!(both.status.code() == Some(2) && stderr(&both).contains("cannot be used with"), "{}", stderr(&both));
}
