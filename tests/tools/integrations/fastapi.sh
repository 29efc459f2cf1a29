# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $folder
# Read by install.sh: FastAPI and uvicorn from PyPI.

packages() { echo python3-venv /usr/bin/python3:ensurepip; }

fetch() {
    local pins=(fastapi==0.170.9 starlette==1.11.2 uvicorn==0.58.0) stamp
    stamp=$folder/venv/.$(key <<<"${pins[*]}")
    [ ! -e "$stamp" ] || return 0
    say "installing FastAPI"
    { logged /usr/bin/python3 -m venv --clear "$folder/venv" &&
        logged "$folder/venv/bin/pip" install --only-binary :all: "${pins[@]}"; } ||
        fail "FastAPI could not be installed" "see above"
    touch "$stamp"
}
