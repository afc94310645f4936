#!/bin/sh
# Usage: build/release-assets.sh DIRECTORY
# Creates DIRECTORY with the files that are attached to a GitHub release. Run `npm ci` first.
set -eu
mkdir "${1:?usage: build/release-assets.sh DIRECTORY}"
assets=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

cp chart/files/node-script.sh "$assets/"
krew/package.sh "$assets"
npm pack --loglevel=error --pack-destination "$assets"

cd "$assets"
checksums=$(sha256sum -- *)
echo "$checksums" >checksums.txt
