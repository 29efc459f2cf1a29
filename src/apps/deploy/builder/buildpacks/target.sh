# Writes the target as the analyzer would. A lifecycle before 0.20 does not find it out by itself.
set -eu
ID='' VERSION_ID=''
[ ! -r /etc/os-release ] || . /etc/os-release
{
    printf '[run-image.target]\nos = "linux"\narch = "%s"\n' "$TARGETARCH"
    [ -z "$ID" ] || printf '[run-image.target.distro]\nname = "%s"\nversion = "%s"\n' "$ID" "$VERSION_ID"
} >/layers/analyzed.toml
