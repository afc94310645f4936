name: release

on:
  push:
    tags: ["v*"]

permissions: {}

defaults:
  run:
    shell: bash # with pipefail, which is not the default

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      actions: read
      contents: read
    outputs:
      tested: ${{ steps.ci.outputs.tested }}
      version: ${{ steps.version.outputs.version }}
      created: ${{ steps.version.outputs.created }}
      registry: ${{ steps.version.outputs.registry }}
      base: ${{ steps.version.outputs.base }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: .ci/check-release "$GITHUB_REF_NAME"
      - id: version
        run: |
          {
            echo "version=${GITHUB_REF_NAME#v}"
            echo "created=$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y-%m-%dT%H:%M:%SZ)"
            echo "registry=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" # image names are lowercase
            echo "base=$(sed -n 's/^FROM \(.*\) AS pinned-node$/\1/p' Dockerfile)" # for the label base.name
          } >>"$GITHUB_OUTPUT"
      # If the query fails, the output is empty, and the tests run.
      - id: ci
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          passed=(--workflow ci.yaml --commit "$GITHUB_SHA" --event push --status success)
          echo "tested=$(gh run list "${passed[@]}" --json databaseId --jq 'length > 0')" >>"$GITHUB_OUTPUT"

  # Not repeated if this commit has already passed on main.
  test:
    needs: check
    if: needs.check.outputs.tested != 'true'
    uses: ./.github/workflows/ci.yaml
    permissions:
      contents: read

  # Native runners, because the image contains a compile cache for its CPU architecture. Emulation would get it wrong.
  # Runs beside the tests, so that the scan reports early.
  build:
    needs: check
    strategy:
      matrix:
        include:
          - arch: amd64
            runner: ubuntu-24.04
          - arch: arm64
            runner: ubuntu-24.04-arm
    env:
      REGISTRY: ${{ needs.check.outputs.registry }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    outputs: # each matrix job sets one of them
      amd64: ${{ steps.digest.outputs.amd64 }}
      arm64: ${{ steps.digest.outputs.arm64 }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: build/set-owner.sh "$REGISTRY" "$GITHUB_REPOSITORY"
      - uses: docker/setup-buildx-action@f87e5991a6d7451dcb8d9637bfbc97413f497069 # v4.4.1
      - uses: docker/login-action@8aa5831fb8d48d8f76594c7ddde61ae58019f550 # v4.8.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - id: build
        uses: docker/build-push-action@c3c9e263c25d99ce0380d002d59b67737d91b0dc # v7.4.0
        with:
          context: . # the checkout, instead of a second clone
          platforms: linux/${{ matrix.arch }}
          build-args: |
            BASE=${{ needs.check.outputs.base }}
            VERSION=${{ needs.check.outputs.version }}
            REVISION=${{ github.sha }}
            CREATED=${{ needs.check.outputs.created }}
          outputs: type=image,name=${{ env.REGISTRY }}/etcd-upkeep,push-by-digest=true,name-canonical=true,push=true
          sbom: true
          provenance: mode=max
      - id: digest
        env:
          ARCH: ${{ matrix.arch }}
          DIGEST: ${{ steps.build.outputs.digest }}
        run: echo "$ARCH=$DIGEST" >>"$GITHUB_OUTPUT"

  # The images have only digests so far. They get no tag or signature if a high or critical vulnerability has a fix.
  scan:
    needs: [check, build]
    env:
      IMAGE: ${{ needs.check.outputs.registry }}/etcd-upkeep
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: read
    steps:
      # For .grype.yaml, if it exists.
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: "1.27"
          cache: false
      # Go verifies the module against its checksum database.
      - run: go install github.com/anchore/grype/cmd/grype@v0.124.0
      - uses: docker/login-action@8aa5831fb8d48d8f76594c7ddde61ae58019f550 # v4.8.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - env:
          AMD64: ${{ needs.build.outputs.amd64 }}
          ARM64: ${{ needs.build.outputs.arm64 }}
        run: |
          grype "registry:$IMAGE@$AMD64" --platform linux/amd64 --only-fixed --fail-on high
          grype "registry:$IMAGE@$ARM64" --platform linux/arm64 --only-fixed --fail-on high

  # Without !cancelled(), a skipped `test` would skip this job and all later ones.
  image:
    needs: [check, test, build, scan]
    if: ${{ !cancelled() && needs.scan.result == 'success' && (needs.test.result == 'success' || needs.check.outputs.tested == 'true') }}
    env:
      IMAGE: ${{ needs.check.outputs.registry }}/etcd-upkeep
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      packages: write
      id-token: write # for keyless signing with this workflow's identity
    steps:
      - uses: docker/login-action@8aa5831fb8d48d8f76594c7ddde61ae58019f550 # v4.8.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - env:
          VERSION: ${{ needs.check.outputs.version }}
          AMD64: ${{ needs.build.outputs.amd64 }}
          ARM64: ${{ needs.build.outputs.arm64 }}
        # The registry's page shows the annotations of the index, not the labels of the images.
        run: |
          docker buildx imagetools create --tag "$IMAGE:$VERSION" \
            --annotation "index:org.opencontainers.image.title=etcd-upkeep" \
            --annotation "index:org.opencontainers.image.description=Backs up, compacts and defragments an etcd cluster" \
            --annotation "index:org.opencontainers.image.licenses=Apache-2.0" \
            --annotation "index:org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --annotation "index:org.opencontainers.image.version=$VERSION" \
            --annotation "index:org.opencontainers.image.revision=$GITHUB_SHA" \
            "$IMAGE@$AMD64" "$IMAGE@$ARM64"
          digest=$(docker buildx imagetools inspect "$IMAGE:$VERSION" --format '{{json .Manifest}}' | jq -er .digest)
          cosign sign --yes --recursive "$IMAGE@$digest"

  chart:
    needs: [check, image]
    if: ${{ !cancelled() && needs.image.result == 'success' }}
    env:
      REGISTRY: ${{ needs.check.outputs.registry }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      packages: write
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: docker/login-action@8aa5831fb8d48d8f76594c7ddde61ae58019f550 # v4.8.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - run: build/set-owner.sh "$REGISTRY" "$GITHUB_REPOSITORY"
      - env:
          VERSION: ${{ needs.check.outputs.version }}
          TOKEN: ${{ github.token }}
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm package chart
          helm push "etcd-upkeep-$VERSION.tgz" "oci://$REGISTRY/charts" 2>&1 | tee push.log
          digest=$(sed -n 's/^Digest: *//p' push.log)
          cosign sign --yes "$REGISTRY/charts/etcd-upkeep@${digest:?helm printed no digest}"

  publish:
    needs: [check, image, chart]
    if: ${{ !cancelled() && needs.chart.result == 'success' }}
    env:
      REGISTRY: ${{ needs.check.outputs.registry }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - run: build/set-owner.sh "$REGISTRY" "$GITHUB_REPOSITORY"
      - run: build/release-assets.sh assets
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          .ci/check-release "$GITHUB_REF_NAME" >notes.md
          flags=(--verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md)
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" assets/*
