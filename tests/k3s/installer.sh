#!/bin/sh
# Stands in for k3s's install.sh on a server without internet access. It writes the service, enables it and starts it.
# It refuses what the real one would refuse there, and any setting whose effect it does not have.
set -eu
bin=/usr/local/bin unit=/etc/systemd/system/k3s.service systemctl=/run/bko/k3s/bin/systemctl

fail() {
    echo "[ERROR]  $1" >&2
    exit 1
}
# The real one takes its time, so a test can kill it between two steps.
step() { sleep 0.3 && echo "[INFO]  $1"; }
digests() { cat $bin/k3s $unit $unit.env 2>&1 | sha256sum; }

[ -d /run/bko/k3s/systemd ] || fail "this script runs only on the bare server of a test"
for name in $(env | grep -Eo '^(INSTALL_)?K3S_[A-Z_]+'); do
    case ${name#INSTALL_K3S_} in
    SKIP_DOWNLOAD | SKIP_SELINUX_RPM | SELINUX_WARN | SKIP_ENABLE | SKIP_START | FORCE_RESTART | VERSION | EXEC) ;;
    BIN_DIR) [ "$INSTALL_K3S_BIN_DIR" = $bin ] || fail "the stand-in installs only into $bin" ;;
    *) fail "the stand-in does not know $name" ;;
    esac
done
case "${INSTALL_K3S_EXEC-}$*" in '' | server) ;; *) fail "the stand-in starts only \"k3s server\", without flags" ;; esac
case ${INSTALL_K3S_SKIP_DOWNLOAD-} in true | binary) ;; *) fail "cannot download k3s" ;; esac
[ -x $bin/k3s ] || fail "there is no executable $bin/k3s"

before=$(digests)
step "removing an earlier service"
$systemctl disable k3s
rm -f $unit $unit.env
step "writing $unit"
install -m 600 /dev/null $unit.env
printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' Type=notify "EnvironmentFile=-$unit.env" \
    KillMode=process Delegate=yes "ExecStart=$bin/k3s \\" "    server \\" '' >$unit

[ "${INSTALL_K3S_SKIP_ENABLE-}" != true ] || exit 0
step "enabling k3s"
$systemctl enable $unit
[ "${INSTALL_K3S_SKIP_START-}" != true ] || exit 0
# Like the real one, it starts nothing if its files are as it found them, even if k3s has never run.
[ "$(digests)" != "$before" ] || [ "${INSTALL_K3S_FORCE_RESTART-}" = true ] || exit 0
step "starting k3s"
$systemctl restart k3s
