# shellcheck shell=bash
# Debian's Firefox, and the packages that drive it.

packages() { echo firefox-esr firefox-esr; }

fetch() {
    npm_packages dashboard
    npm_packages dashboard/firefox
}
