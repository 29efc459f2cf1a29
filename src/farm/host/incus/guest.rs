//! What an instance is given, in a folder that it can only read: its `buildkitd.toml`, its certificates, and the
//! scripts of a container. Variables are in there too, so that Incus's database holds no secret.
//!
//! The paths and the port of a virtual machine are those of buildkit-operator's images.
#![expect(clippy::disallowed_methods, reason = "shell: reads and writes what a daemon is started with")]

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bko_base::shell::quote_always;
use toml::{Table, Value};

use super::request::Template;
use crate::configuration::Configuration;
use crate::files;

/// Paths within an instance.
pub(super) const FILES: &str = "/etc/buildkit";
pub(super) const CERTIFICATES: &str = "/certs";
pub(super) const ROOT: &str = "/var/lib/buildkit";
pub(super) const LOG: &str = "/var/log/buildkitd.log";

/// The port of a virtual machine's daemon, which its image starts.
pub(super) const VM_PORT: u16 = 1234;

/// Variables that describe this host, and those that name files of it.
const OF_THE_HOST: [&str; 6] = ["PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "XDG_RUNTIME_DIR"];
const NAMING_FILES: [&str; 3] = ["SSL_CERT_FILE", "SSL_CERT_DIR", "AWS_CA_BUNDLE"];

/// Gives the path that a file of this host has within the instance.
type Carry<'a> = &'a mut dyn FnMut(&str) -> io::Result<String>;

/// Writes the folder of a daemon. `certificates` is the folder that has its own.
pub(super) fn write(
    folder: &Path,
    template: &Template,
    nameserver: Ipv4Addr,
    daemon: &Configuration,
    certificates: &Path,
) -> io::Result<()> {
    scripts(folder, nameserver)?;
    for (name, source) in [("ca.pem", crate::certificates::CLIENTS), ("cert.pem", "cert.pem"), ("key.pem", "key.pem")] {
        put(&folder.join("certs").join(name), &fs::read(certificates.join(source))?)?;
    }
    let mut count = 0;
    let mut carry = |path: &str| {
        count += 1;
        let name = format!("host-{count}");
        Ok(if copy(Path::new(path), &folder.join(&name))? { format!("{FILES}/{name}") } else { path.to_owned() })
    };
    put(&folder.join("buildkitd.toml"), toml(&daemon.toml, template, &mut carry)?.as_bytes())?;
    if !template.is_vm {
        put(&folder.join("command"), command(&daemon.invocation.environment, &mut carry)?.as_bytes())?;
    }
    Ok(())
}

/// Writes the folder of a container that only says whether it has all that a daemon needs.
pub(super) fn write_trial(folder: &Path, nameserver: Ipv4Addr) -> io::Result<()> {
    scripts(folder, nameserver)?;
    let command = format!(
        "echo | sed -E '' >/dev/null\n{FILES}/runc --version >/dev/null\nbuildkitd --version\nexec sleep 600\n"
    );
    put(&folder.join("command"), command.as_bytes())
}

fn scripts(folder: &Path, nameserver: Ipv4Addr) -> io::Result<()> {
    files::or_absent(fs::remove_dir_all(folder))?;
    make(folder)?;
    make(&folder.join("certs"))?;
    put(&folder.join("init"), include_bytes!("init.sh"))?;
    put(&folder.join("runc"), include_bytes!("runc.sh"))?;
    let host = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    put(&folder.join("resolv.conf"), resolv_conf(&host, nameserver).as_bytes())
}

/// Everybody may read these, because the container's root is another user. The folder above keeps all others out.
fn put(path: &Path, content: &[u8]) -> io::Result<()> {
    fs::write(path, content)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}

fn make(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}

/// Copies a file, or the files of a folder. Says whether there is one.
fn copy(from: &Path, to: &Path) -> io::Result<bool> {
    if from.is_file() {
        put(to, &fs::read(from)?)?;
    } else if from.is_dir() {
        make(to)?;
        for entry in fs::read_dir(from)?.flatten().filter(|entry| entry.path().is_file()) {
            put(&to.join(entry.file_name()), &fs::read(entry.path())?)?;
        }
    }
    Ok(to.exists())
}

/// This host's way to look names up, with the bridge's name server, which asks this host's.
fn resolv_conf(host: &str, nameserver: Ipv4Addr) -> String {
    let is_kept = |line: &&str| matches!(line.split_whitespace().next(), Some("search" | "domain" | "options"));
    host.lines().filter(is_kept).fold(format!("nameserver {nameserver}\n"), |text, line| text + line + "\n")
}

/// The configuration that the daemon would have on this host, with the paths of an instance.
fn toml(host: &str, template: &Template, carry: Carry<'_>) -> io::Result<String> {
    let mut all: Table = host.parse().map_err(io::Error::other)?;
    all.insert("root".to_owned(), ROOT.into());
    all.remove("otel");
    let grpc = table(&mut all, "grpc")?;
    grpc.insert("address".to_owned(), vec![format!("tcp://0.0.0.0:{}", template.port)].into());
    let tls = ["ca", "cert", "key"].map(|name| (name.to_owned(), Value::from(format!("{CERTIFICATES}/{name}.pem"))));
    grpc.insert("tls".to_owned(), Table::from_iter(tls).into());
    let oci = table(table(&mut all, "worker")?, "oci")?;
    // `host` means the instance's network.
    oci.entry("networkMode").or_insert_with(|| "host".into());
    match template.is_vm {
        true => oci.remove("binary"),
        false => oci.insert("binary".to_owned(), format!("{FILES}/runc").into()),
    };
    let registries = all.get_mut("registry").and_then(Value::as_table_mut);
    for (_, registry) in registries.into_iter().flatten() {
        let keys = registry.as_table_mut().into_iter().flatten();
        for (_, paths) in keys.filter(|(key, _)| ["ca", "keypair", "tlsconfigdir"].contains(&&*key.to_lowercase())) {
            carry_all(paths, carry)?;
        }
    }
    toml::to_string(&all).map_err(io::Error::other)
}

fn table<'a>(parent: &'a mut Table, name: &str) -> io::Result<&'a mut Table> {
    let table = parent.entry(name).or_insert_with(|| Table::new().into()).as_table_mut();
    table.ok_or_else(|| io::Error::other(format!("\"{name}\" in --buildkitd-config is not a table")))
}

fn carry_all(paths: &mut Value, carry: Carry<'_>) -> io::Result<()> {
    match paths {
        Value::String(path) => carry(path).map(|within| *path = within),
        Value::Array(all) => all.iter_mut().try_for_each(|paths| carry_all(paths, carry)),
        Value::Table(all) => all.iter_mut().try_for_each(|(_, paths)| carry_all(paths, carry)),
        _ => Ok(()),
    }
}

/// The end of a container's first script. `--config` tells the daemon from its steps, as on the host.
fn command(environment: &[(String, OsString)], carry: Carry<'_>) -> io::Result<String> {
    let mut script = String::new();
    for (name, value) in environment.iter().filter(|(name, _)| !OF_THE_HOST.contains(&name.as_str())) {
        let value = value.to_str().ok_or_else(|| io::Error::other(format!("the variable {name} is not UTF-8")))?;
        let value = match NAMING_FILES.contains(&name.as_str()) {
            true => value.split(':').map(&mut *carry).collect::<io::Result<Vec<_>>>()?.join(":"),
            false => value.to_owned(),
        };
        script += &format!("export {name}={}\n", quote_always(&value));
    }
    Ok(format!("{script}exec buildkitd --config {FILES}/buildkitd.toml\n"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn carry(path: &str) -> io::Result<String> {
        Ok(format!("/in{path}"))
    }

    #[test]
    fn no_path_of_this_host_is_left_and_what_the_user_chose_is() {
        let host = "root = '/s/c'\notel.socketPath = '/s/o'\ngrpc = {address = ['unix:///s/p'], tls.ca = '/s/ca'}\n\
            worker.oci = {binary = '/s/r', snapshotter = 'native'}\n\
            registry.r = {mirrors = ['m'], ca = ['/ca'], keypair = [{key = '/k', cert = '/c'}]}\n";
        let (image, pool) = (String::new(), String::new());
        let template = Template { is_vm: false, image, pool, cpus: 1, memory: 1, port: 1235, host_ports: vec![] };
        let within: Table = toml(host, &template, &mut carry).unwrap().parse().unwrap();
        let wanted = "root = '/var/lib/buildkit'\ngrpc.address = ['tcp://0.0.0.0:1235']\n\
            grpc.tls = {ca = '/certs/ca.pem', cert = '/certs/cert.pem', key = '/certs/key.pem'}\n\
            worker.oci = {binary = '/etc/buildkit/runc', snapshotter = 'native', networkMode = 'host'}\n\
            registry.r = {mirrors = ['m'], ca = ['/in/ca'], keypair = [{key = '/in/k', cert = '/in/c'}]}\n";
        assert_eq!(within, wanted.parse().unwrap());
    }

    #[test]
    fn variables_are_quoted_and_those_of_this_host_stay_here() {
        let variables = [("PATH", "/here"), ("SSL_CERT_DIR", "/a:/b"), ("AWS_SECRET_ACCESS_KEY", "a'$b")];
        let script = command(&variables.map(|(name, value)| (name.to_owned(), value.into())), &mut carry).unwrap();
        let wanted = "export SSL_CERT_DIR='/in/a:/in/b'\nexport AWS_SECRET_ACCESS_KEY='a'\\''$b'\nexec buildkitd";
        assert!(script.starts_with(wanted), "{script}");
        let names = resolv_conf("nameserver 127.0.0.53\n# search x\nsearch corp\n", [10, 0, 0, 1].into());
        assert_eq!(names, "nameserver 10.0.0.1\nsearch corp\n");
    }

    #[test]
    #[ignore = "needs sed; run make test"]
    fn a_step_loses_raw_sockets_and_keeps_its_arguments() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let step = |raw: &str| {
            let sets = format!(r#"{{"bounding":["CAP_MKNOD"{raw},"CAP_KILL"],"effective":["CAP_MKNOD"{raw}]}}"#);
            format!(r#"{{"args":["echo","CAP_NET_RAW","\"bounding\":[","CAP_NET_RAW"],"capabilities":{sets}}}"#)
        };
        fs::write(at("config.json"), step(r#","CAP_NET_RAW""#)).unwrap();
        std::os::unix::fs::symlink("/bin/echo", at("buildkit-runc")).unwrap();
        let mut runc = Command::new("/bin/sh");
        runc.args(["-c", include_str!("runc.sh"), "runc", "run", "--bundle"]).arg(folder.path());
        let said = runc.env("PATH", format!("{}:/usr/bin:/bin", folder.path().display())).output().unwrap().stdout;
        assert!(said.starts_with(b"run --bundle /"));
        assert_eq!(fs::read_to_string(at("config.json")).unwrap(), step(""));
    }
}
