#!/usr/bin/env bash
# Prepares a disposable CI machine for the tests. Run it as a user with sudo.
# https://github.com/actions/runner-images describes what ubuntu-24.04 has.
set -euo pipefail
: "${RUNNER_TEMP:?this script changes the machine, so it runs only in CI}"

# Some tests start the job from the checkout as another user.
chmod o+x "$HOME"

# Some runner images have a static podman, which would hide the distribution's on the PATH.
sudo rm -f /usr/local/bin/{podman,crun,runc}

# etcd 3.3 comes only from conda-forge.
if ! command -v micromamba; then
  conda create --yes --quiet --override-channels --channel conda-forge --prefix "$RUNNER_TEMP/mamba" micromamba
  sudo ln -s "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin/
fi

# Without the device, the tests that mount with FUSE would be skipped, and a release must run them.
[[ -c /dev/fuse ]] || { echo 'this machine has no /dev/fuse' >&2; exit 1; }
