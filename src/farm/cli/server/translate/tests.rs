use std::time::Duration;

use bko_base::error::Code;

use super::*;
use crate::host::args::UpArgs;
use crate::host::{runtime, storage};

/// The flags of buildkit-operator's systemd unit.
const UNIT: &str = "--backend local --incus-pool tank/bko --incus-image bko-buildkitd \
    --incus-vm-image bko-buildkitd-vm --local-endpoint-domain bko.local --local-certs-path /etc/bko/certs \
    --local-mount-path /var/lib/buildkit --local-idle-timeout 15m --local-snapshot-every 30m \
    --local-keep-snapshots 3 --fork-egress-strict --api-listen :8080 --port 1234";

/// Those of its script for a trial without TLS.
const QUICKSTART: &str = "--backend local --local-runtime incus --incus-pool bkopool/cache \
    --incus-image bko-buildkitd --local-mount-path /var/lib/buildkit --local-idle-timeout 90s \
    --local-snapshot-every 20s --local-keep-snapshots 2 --api-listen 127.0.0.1:8089 --port 1234";

/// Those of its guide for a trial with Docker.
const DOCKER: &str = "--backend local --local-runtime docker --incus-pool /var/lib/bko-data \
    --incus-image moby/buildkit:buildx-stable-1 --local-mount-path /var/lib/buildkit --local-idle-timeout 20s \
    --api-listen 127.0.0.1:8089";

const LEAST: &str = "--backend local --incus-pool tank/bko --incus-image bko-buildkitd";

fn parsed(line: &str) -> ServerCommand {
    let parser = Global::augment_args(definition::<ServerCommand>()).no_binary_name(true);
    ServerCommand::from_arg_matches(&parser.try_get_matches_from(line.split(' ')).unwrap()).unwrap()
}

fn translated(line: &str) -> (UpArgs, String) {
    let Translation { up, notes } = translate(&parsed(line)).unwrap();
    (up.up, notes.join("\n"))
}

fn refusal(failure: Failure) -> String {
    assert_eq!(failure.code, Code::Usage);
    format!("{}; {}", failure.error.unwrap(), failure.hint.unwrap())
}

#[test]
fn its_unit_runs_the_farm_that_its_clients_know() {
    let (up, notes) = translated(UNIT);
    assert_eq!(
        notes.lines().next().unwrap(),
        "--backend local runs `bko-install up --runtime=incus --incus-image=bko-buildkitd --storage=zfs \
         --zfs-dataset=tank/bko --incus-vm-image=bko-buildkitd-vm --idle-seconds=900 --fork-idle-seconds=900 \
         --adaptive-idle-max-seconds=0 --snapshot-every-seconds=1800 --keep-snapshots=3 --api-listen=:8080 \
         --allow-plain-api --listen=:1234 --domain=bko.local --daemon-certs=/etc/bko/certs --data-path=shared`, with the flags that both commands share"
    );
    assert_eq!((up.daemons.runtime, up.daemons.storage), (runtime::Kind::Incus, storage::Kind::Zfs));
    let settings = up.settings(up.listen.port());
    assert_eq!((settings.gateway, settings.idle), (Some(("bko.local".to_owned(), 1234)), Duration::from_secs(900)));
    for said in ["address=/bko.local/", "bko-fork-strict", "--local-mount-path has no effect", "scales to zero"] {
        assert!(notes.contains(said), "{said} is not in\n{notes}");
    }
    assert!(!notes.contains("certs/client"), "{notes}");
}

#[test]
fn its_trials_stay_on_this_host_and_are_told_of_certificates_and_tokens() {
    for (line, idle, every, keep) in [(QUICKSTART, 90, 20, 2), (DOCKER, 20, 0, 3)] {
        let (up, notes) = translated(line);
        assert_eq!(
            (up.listen.to_string(), up.api_listen.unwrap().to_string()),
            ("lo:1234".into(), "127.0.0.1:8089".into())
        );
        assert_eq!(
            (up.life.idle_seconds, up.daemons.snapshot_every_seconds, up.daemons.keep_snapshots),
            (idle, every, keep)
        );
        assert!(!up.allow_plain_api && up.route.auth_open.is_none());
        assert!(notes.contains("`certs/client`") && notes.contains("--auth-open"), "{notes}");
    }
    let (up, notes) = translated(DOCKER);
    assert_eq!((up.daemons.runtime, up.daemons.zfs_dataset), (runtime::Kind::Process, None));
    assert_eq!(up.daemons.buildkit.to_string(), "docker.io/moby/buildkit:buildx-stable-1");
    assert!(notes.contains("Docker is not used"), "{notes}");
}

#[test]
fn defaults_and_odd_values_mean_what_they_mean_to_it() {
    for (flags, said) in [
        ("", "--runtime=incus "),
        ("", "--idle-seconds=900 "),
        ("", "--snapshot-every-seconds=0 --keep-snapshots=3 --api-listen=:8080 --allow-plain-api --listen=lo:1234 "),
        (" --local-runtime= --incus-vm-image= --local-certs-path=", "--zfs-dataset=tank/bko --idle"),
        (" --fork-egress-strict=0", " --allow-fork-private-networks "),
        (" --local-keep-snapshots 0", "--keep-snapshots=2147483647 "),
        (" --local-keep-snapshots -1", "--keep-snapshots=2147483647 "),
        (" --local-idle-timeout 0", "--idle-seconds=1 "),
        (" --port 1235", "--daemon-port=1236 --listen=lo:1235"),
        (" --local-certs-path /c", "--local-certs-path has no effect without --local-endpoint-domain"),
        (" --local-runtime docker --incus-vm-image vm", "have no effect with docker"),
        (" --s3-bucket= --s3-region eu", "--s3-region has no effect without a bucket"),
        (" --keep-snapshots 9 --context kind", "--keep-snapshots has no effect"),
        (" --context kind", "--context has no effect"),
    ] {
        let (_, notes) = translated(&format!("{LEAST}{flags}"));
        assert!(notes.contains(said), "{flags}: {said} is not in\n{notes}");
    }
}

#[test]
fn shared_flags_reach_up_and_no_token_reaches_a_note() {
    let flags = "--auth-token s3cret --max-build-seconds 60 --max-cold-starts 2 --s3-bucket cold --s3-region eu \
        --adaptive-idle-max-seconds 7 --metrics-addr :9 -- --admin-token s3cret --listen 192.0.2.1:443 --host-port 5000";
    let (up, notes) = translated(&format!("{UNIT} {flags}"));
    let settings = up.settings(443);
    assert_eq!((settings.max_build.as_secs(), settings.max_cold_starts.get()), (60, 2));
    assert_eq!((settings.cold_cache.unwrap().region.as_str(), settings.adaptive_idle_max.as_secs()), ("eu", 7));
    assert_eq!((up.listen.port(), up.metrics_addr.unwrap().port(), up.daemons.host_port), (443, 9, vec![5000]));
    assert_eq!(up.route.auth_token.unwrap().reveal(), "s3cret");
    assert!(!notes.contains("s3cret") && !notes.contains("--auth-open"), "{notes}");
}

#[test]
fn what_would_not_happen_is_refused() {
    for (flags, said) in [
        ("--config values.yaml", "--config is not supported"),
        ("--roles route", "--roles is not supported"),
        ("--project-defaults-config rules.yaml", "--project-defaults-config is not supported"),
        ("--idle-seconds 5", "use --local-idle-timeout"),
        ("--domain example.org", "use --local-endpoint-domain"),
        ("--max-build-seconds 0", "'0' for '--max-build-seconds"),
        ("-- --nonsense", "'--nonsense'"),
    ] {
        let refusal = refusal(translate(&parsed(&format!("{LEAST} {flags}"))).unwrap_err());
        assert!(refusal.contains(said), "{flags}: {refusal}");
    }
    assert!(refusal(translate(&parsed("--backend local --incus-pool tank")).unwrap_err()).contains("--incus-image"));
    for line in ["--incus-pool tank", "--backend k8s --fork-egress-strict", "-- --drain 1s"] {
        assert!(refusal(refuse_local_flags(&parsed(line).given.0).unwrap_err()).contains("add --backend local"));
    }
    refuse_local_flags(&parsed("--backend k8s --port 1").given.0).unwrap();
}

#[test]
fn the_tables_name_flags_that_exist() {
    let server = Global::augment_args(definition::<ServerCommand>());
    let instead = INSTEAD.iter().flat_map(|(one, other)| [*one, *other]);
    for long in OF_A_CLUSTER.split(' ').chain(instead).chain(READ_HERE) {
        assert!(server.get_arguments().any(|flag| flag.get_long() == Some(long)), "{long}");
    }
}
