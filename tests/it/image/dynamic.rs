//! Dynamically linked executables, run in the root of their image and in roots that have nothing of theirs.

use std::fs;
use std::io::Write as _;
use std::process::Stdio;

use bko_engine::image::transplant;

use super::*;

/// A root file system, and the environment of what runs in it.
struct Root {
    path: PathBuf,
    env: Vec<(String, String)>,
}

impl Root {
    /// As a container runtime unpacks an image.
    fn of_image(fixture: &Fixture, archive: &[u8]) -> Self {
        let path = fixture.path("image");
        let layout = Layout(untar(archive));
        let manifest = layout.json(&layout.file("index.json")["manifests"][0]);
        let (layers, config) = (manifest["layers"].as_array().unwrap(), layout.json(&manifest["config"]));
        assert_eq!((layers.len(), config["history"].as_array().unwrap().len()), (3, 3));
        fs::create_dir_all(path.join("proc")).unwrap();
        for layer in layers {
            // What this process writes is busy as long as a child of another thread holds it open.
            let mut tar = Command::new("tar").arg("-xpC").arg(&path).stdin(Stdio::piped()).spawn().unwrap();
            tar.stdin.take().unwrap().write_all(layout.blob(layer)).unwrap();
            assert!(tar.wait().unwrap().success());
        }
        let env = config["config"]["Env"].as_array().unwrap().iter();
        let env = env.map(|pair| pair.as_str().unwrap().split_once('=').unwrap());
        Self { path, env: env.map(|(name, value)| (name.to_owned(), value.to_owned())).collect() }
    }

    /// A static busybox, and files of another C library where ours would be looked for.
    fn foreign(fixture: &Fixture) -> Self {
        let path = fixture.path("foreign");
        for folder in ["bin", "lib", "proc"] {
            fs::create_dir_all(path.join(folder)).unwrap();
        }
        fs::copy("/bin/busybox", path.join("bin/busybox")).unwrap();
        for name in ["libc.so.6", "libgcc_s.so.1"] {
            fs::write(path.join("lib").join(name), "of another C library").unwrap();
        }
        Self { path, env: vec![("LD_LIBRARY_PATH".to_owned(), "/lib".to_owned())] }
    }

    /// Runs a command as the image's user.
    fn run(&self, words: &[&str]) -> Output {
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--pid", "--fork", "--mount-proc", "--setgid=65532", "--setuid=65532", "--root"]);
        command.arg(&self.path).args(words).env_clear().envs(self.env.clone()).output().unwrap()
    }

    fn printed(&self, words: &[&str]) -> String {
        let output = self.run(words);
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// An empty volume.
    fn volume(&self, path: &str) -> PathBuf {
        let folder = self.path.join(path.trim_start_matches('/'));
        fs::create_dir_all(&folder).unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).unwrap();
        folder
    }
}

#[test]
#[ignore = "needs root, BusyBox and tar; run make test"]
fn this_build_runs_in_its_image_and_its_copies_run_in_another() {
    let fixture = Fixture::new();
    let output = run(&["--output", "-"]);
    assert!(output.status.success(), "{}", stderr(&output));
    let (own, foreign) = (Root::of_image(&fixture, &output.stdout), Root::foreign(&fixture));
    drop(output);
    let version = own.printed(&["/bko-install", "--version"]);
    assert!(version.starts_with("bko-install "), "{version}");

    // The Job of a build, and the registry of apps.
    let volume = own.volume("/opt/bko");
    own.printed(&["/bko-install", "app-agent", "install", "/opt/bko"]);
    fs::rename(volume, foreign.volume("/opt/bko")).unwrap();
    assert_eq!(foreign.printed(&["/opt/bko/bko-install", "--version"]), version);

    // The copy knows its own file, which a Job starts again, and can take the place of itself.
    foreign.printed(&["/opt/bko/bko-install", "app-agent", "install", "/opt/bko"]);
    assert_eq!(foreign.printed(&["/opt/bko/bko-install", "--version"]), version);

    // The companion leaves its hook first, and then ends for want of a control socket.
    let volume = own.volume("/run/hook");
    let flags = ["--install-to=/run/hook", "--listen=127.0.0.1:0", "--control-socket=/nowhere/control.sock"];
    let ended = own.run(&[&["/bko-install", "companion"], &flags[..]].concat());
    assert!(stderr(&ended).contains("/nowhere/control.sock"), "{ended:?}");
    fs::rename(volume, foreign.volume("/run/hook")).unwrap();
    assert_eq!(foreign.printed(&["/run/hook/bko-install", "--version"]), version);
}

fn compile(fixture: &Fixture, output: &str, source: &str, flags: &[&str]) {
    fs::create_dir_all(fixture.path(output).parent().unwrap()).unwrap();
    fs::write(fixture.path("source.c"), source).unwrap();
    let mut cc = Command::new("cc");
    let compiled = cc.current_dir(fixture.path("")).args(["source.c", "-o", output]).args(flags).output().unwrap();
    assert!(compiled.status.success(), "{}", stderr(&compiled));
}

/// A program that prints 42 and the address of a host, with a library that needs another. Each is found by
/// `$ORIGIN`, and the loader is a link in a folder with a long name, as in a Nix store.
fn program(fixture: &Fixture, flags: &[&str]) -> Platform {
    let ours = check(&mut fs::File::open("/proc/self/exe").unwrap(), native()).unwrap().unwrap().loader.unwrap();
    let store = fixture.path(&format!("store/{}/lib", "h".repeat(160)));
    fs::create_dir_all(&store).unwrap();
    std::os::unix::fs::symlink(ours, store.join("ld.so")).unwrap();
    compile(fixture, "far/libinner.so", "int inner(void) { return 41; }", &["-shared", "-fPIC"]);
    let outer = ["-shared", "-fPIC", "-Lfar", "-linner", "-Wl,--enable-new-dtags,-rpath,${ORIGIN}/../far"];
    compile(fixture, "near/libouter.so", "int inner(void); int outer(void) { return inner() + 1; }", &outer);
    let source = r#"
        #include <arpa/inet.h>
        #include <netdb.h>
        #include <stdio.h>
        int outer(void);
        static volatile char zeros[1 << 20];
        int main(void) {
            struct hostent *host = gethostbyname("alias");
            printf("%d %s", outer() + zeros[sizeof zeros - 1], inet_ntoa(*(struct in_addr *)host->h_addr));
        }"#;
    let loader = format!("-Wl,--dynamic-linker={}/ld.so", store.display());
    let linked = ["-Lnear", "-louter", "-Wl,-rpath-link,far,-rpath,$ORIGIN/../near", &loader];
    compile(fixture, "bin/program", source, &[flags, &linked].concat());
    Platform { arch: native(), executable: fixture.path("bin/program") }
}

#[test]
#[ignore = "needs root, BusyBox and tar; run make test"]
fn libraries_of_libraries_and_a_loader_anywhere_come_along() {
    for flags in [["-pie", "-fPIE", "-Wl,--enable-new-dtags"], ["-no-pie", "-fno-PIE", "-Wl,--disable-new-dtags"]] {
        let fixture = Fixture::new();
        let platform = program(&fixture, &flags);
        let archive = image(std::slice::from_ref(&platform), None).1;
        assert!(archive == image(std::slice::from_ref(&platform), None).1, "the same bytes again");
        let (own, foreign) = (Root::of_image(&fixture, &archive), Root::foreign(&fixture));
        assert_eq!(own.path.join("tmp").metadata().unwrap().permissions().mode() & 0o7777, 0o1777);

        let volume = fixture.path("volume");
        fs::create_dir(&volume).unwrap();
        let copy = volume.join("program");
        transplant(&platform.executable, &copy).unwrap();
        let mounted = foreign.volume(volume.to_str().unwrap());
        assert!(Command::new("cp").arg("-aT").args([volume, mounted]).status().unwrap().success());
        fs::write(foreign.volume("/etc").join("nsswitch.conf"), "hosts: files\n").unwrap();
        for (root, path) in [(own, "/bko-install"), (foreign, copy.to_str().unwrap())] {
            fs::write(root.path.join("etc/hosts"), "192.0.2.7 alias\n").unwrap();
            assert_eq!(root.printed(&[path]), "42 192.0.2.7", "{flags:?}");
        }
    }
}

#[test]
#[ignore = "needs cc and tar; run make test"]
fn a_missing_library_is_named_and_the_environment_finds_it_but_adds_nothing() {
    let fixture = Fixture::new();
    let named = format!("{}={}", native(), program(&fixture, &[]).executable.display());
    fs::rename(fixture.path("far"), fixture.path("moved")).unwrap();
    let tar = fixture.path("out/image.tar");
    fs::create_dir(fixture.path("out")).unwrap();
    let args = ["--output", tar.to_str().unwrap(), "--executable", &named];
    let output = run(&args);
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(1));
    for part in ["bin/program\"", "the library \"libinner.so\"", "near/libouter.so\" needs", "hint: install the"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert_eq!(fixture.path("out").read_dir().unwrap().count(), 0, "no half-written file stays");

    // One of another architecture is passed over.
    fs::create_dir(fixture.path("other")).unwrap();
    fs::write(fixture.path("other/libinner.so"), elf(machine(other()), &[1], b"")).unwrap();
    compile(&fixture, "moved/libpreloaded.so", "int preloaded;", &["-shared", "-fPIC"]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_bko-install"));
    command.env("LD_LIBRARY_PATH", std::env::join_paths(["other", "moved"].map(|name| fixture.path(name))).unwrap());
    let output = command.env("LD_PRELOAD", "libpreloaded.so").arg("image").args(args).output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    let libraries = Root::of_image(&fixture, &fs::read(tar).unwrap()).path.join("lib");
    assert!(fs::read(libraries.join("libinner.so")).unwrap() == fs::read(fixture.path("moved/libinner.so")).unwrap());
    assert!(!libraries.join("libpreloaded.so").exists());
}

#[test]
#[ignore = "needs cc and tar; run make test"]
fn the_loader_of_musl_is_its_c_library_and_names_its_own_folders() {
    let fixture = Fixture::new();
    let bare = ["-shared", "-fPIC", "-nostdlib"];
    let loader = format!("musl/lib/ld-musl-{}.so.1", std::env::consts::ARCH);
    compile(&fixture, &loader, "int c;", &[&bare[..], &["-Wl,-soname,libc.musl.so.1"]].concat());
    compile(&fixture, "link/libc.so", "int c;", &bare);
    compile(&fixture, "listed/libmore.so", "int more;", &bare);
    let named = format!("-Wl,--dynamic-linker={},--no-as-needed", fixture.path(&loader).display());
    let flags = ["-nostdlib", &named, "-Llink", "-lc", "-Llisted", "-lmore"];
    compile(&fixture, "program", "void _start(void) {}", &flags);
    fs::create_dir(fixture.path("musl/etc")).unwrap();
    let list = fixture.path(&format!("musl/etc/ld-musl-{}.path", std::env::consts::ARCH));
    fs::write(list, format!("/nowhere\n{}\n", fixture.path("listed").display())).unwrap();

    let platform = Platform { arch: native(), executable: fixture.path("program") };
    let root = Root::of_image(&fixture, &image(&[platform], None).1).path;
    let libraries: Vec<_> = root.join("lib").read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(libraries, ["libmore.so"]);
    assert!(root.join(fixture.path(&loader).strip_prefix("/").unwrap()).is_file());
}

#[test]
fn what_this_machine_cannot_load_is_refused_with_the_way_out() {
    let fixture = Fixture::new();
    for (arch, cause, hint) in [
        (other(), format!("does not have the libraries for {}", other()), format!("on a machine with {}", other())),
        (native(), "cannot read its loader \"/nowhere/ld.so\"".to_owned(), "where the executable runs".to_owned()),
    ] {
        let executable = fixture.path("dynamic");
        fs::write(&executable, elf(machine(arch), &[3, 1], b"/nowhere/ld.so\0")).unwrap();
        let error = write(&[Platform { arch, executable }], None, &mut Vec::new()).unwrap_err();
        assert!(error.hint().is_some_and(|text| text.contains(&hint) && text.contains("make build")), "{error:?}");
        let text = format!("{:#}", anyhow::Error::new(error));
        assert!(text.contains("/dynamic\"") && text.contains(&cause), "{text}");
    }
}

#[test]
#[ignore = "needs BusyBox; run make test"]
fn a_static_executable_is_copied_as_it_is() {
    let fixture = Fixture::new();
    transplant(Path::new("/bin/busybox"), &fixture.path("copy")).unwrap();
    assert!(fs::read(fixture.path("copy")).unwrap() == fs::read("/bin/busybox").unwrap());
    assert_eq!(fixture.path("").read_dir().unwrap().count(), 1);
}
