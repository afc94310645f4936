#!/bin/sh
# Usage: build/set-owner.sh REGISTRY REPOSITORY
# Makes the checkout refer to where it is published, such as ghcr.io/acme and acme/etcd-upkeep. Before that, its registry
# is localhost, and messages refer to the checkout, because anyone could register another name. The records of earlier releases stay as they are.
# `npm run set-owner` also formats the changed files.
set -eu
usage='usage: build/set-owner.sh REGISTRY REPOSITORY'
registry=${1:?$usage}
repository=${2:?$usage}
cd "$(dirname "$0")/.."

old_registry=$(sed -n 's#^  repository: \(.*\)/etcd-upkeep$#\1#p' chart/values.yaml)
old_repository=$(sed -n 's#^home: https://github.com/##p' chart/Chart.yaml)
registry_pattern=${old_registry:?chart/values.yaml has no image.repository}/
repository_pattern="(github|githubusercontent)\.com/${old_repository:?chart/Chart.yaml has no home}"

grep -rlIE --null --exclude-dir=.git --exclude-dir=.cache --exclude-dir=node_modules --exclude-dir=dist \
  --exclude-dir=released --exclude=set-owner.sh -e "$registry_pattern" -e "$repository_pattern" . |
  xargs -0 sed -i -E -e "s#$registry_pattern#$registry/#g" -e "s#$repository_pattern#\1.com/$repository#g"

manual=https://github.com/$repository/blob/main/docs
sed -i -E "s#(^MANUAL=|^const MANUAL = '|plugin: |Restore a cluster: )docs#\1$manual#" \
  bin/kubectl-etcd_upkeep docs/browse/recover.sh src/cli/help.ts chart/templates/NOTES.txt test/snapshots/chart/notes.snapshot
sed -i '/# for localhost\/ only/d' docs/examples/fleet/cronjob.yaml docs/browse/compose.yaml
