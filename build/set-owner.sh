#!/bin/sh
# Usage: build/set-owner.sh REGISTRY REPOSITORY
# Makes the image, the chart and the krew manifest refer to where they are published, such as ghcr.io/acme and
# acme/etcd-upkeep. Edits the checkout.
set -eu
usage='usage: build/set-owner.sh REGISTRY REPOSITORY'
registry=${1:?$usage}
repository=${2:?$usage}
cd "$(dirname "$0")/.."

find Dockerfile chart krew -type f -exec sed -i -E \
  -e "s#ghcr\.io/etcd-upkeep/#$registry/#g" \
  -e "s#(github|githubusercontent)\.com/etcd-upkeep/etcd-upkeep#\1.com/$repository#g" {} +
