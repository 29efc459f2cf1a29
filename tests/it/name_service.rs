//! A static executable resolves names on a host whose NSS modules would crash it.

use std::process::{Command, Output};

use tempfile::TempDir;

/// A folder with the host's module and configuration.
struct ForeignHost(TempDir);

impl ForeignHost {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        host.write("module.c", include_str!("name_service/module.c"));
        host.write("nsswitch.conf", "hosts: foreign files dns\npasswd: foreign files\n");
        host.write("hosts", "127.0.0.6 listed.test\n");
        host.write("resolv.conf", "nameserver 127.0.0.1\n");
        host.compile("cc -shared -fPIC -o libnss_foreign.so.2 module.c");
        host
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.0.path().join(file), text).unwrap();
    }

    fn compile(&self, script: &str) {
        let output = Command::new("sh").args(["-c", script]).current_dir(&self.0).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs a command without `HOME`, in a network that has only loopback.
    fn run(&self, words: &[&str]) -> Output {
        let script = r#"for file in hosts resolv.conf nsswitch.conf; do mount --bind $file /etc/$file; done
            ip link set lo up; LD_LIBRARY_PATH=$PWD exec "$@""#;
        let mut command = Command::new("unshare");
        command.args(["--mount", "--net", "sh", "-ec", script, "sh"]).args(words).current_dir(&self.0);
        command.env_clear().env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin").output().unwrap()
    }
}

#[test]
#[ignore = "make test-full PART=release"]
fn in_release_the_static_executable_reaches_the_address_of_a_name() {
    let host = ForeignHost::new();
    for url in ["https://listed.test", "https://server.local"] {
        let output = host.run(&["env", "XDG_CONFIG_HOME=/nonexistent", crate::executable(), "login", url]);
        assert!(String::from_utf8_lossy(&output.stderr).contains("Connection refused"), "{url}: {output:?}");
    }
    // Without `getent` the name is unknown, and without `HOME` the user is looked up. Neither may crash it.
    let output = host.run(&["env", "PATH=/without-getent", crate::executable(), "login", "https://server.local"]);
    let has_connected = String::from_utf8_lossy(&output.stderr).contains("Connection refused");
    assert!(output.status.code().is_some_and(|code| code != 0) && !has_connected, "{output:?}");
}
