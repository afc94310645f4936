version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule: { interval: weekly }
    groups:
      # Updated together, because their versions must match.
      aws-sdk: { patterns: ["@aws-sdk/*"] }
      lint: { patterns: ["oxlint", "oxlint-tsgolint", "@biomejs/biome", "typescript"] }
    ignore:
      # These follow the version of Node in the image. Update `node` in the Dockerfile's pull request.
      - dependency-name: node
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
      # etcd3 accepts only the policies of its own major version.
      - dependency-name: cockatiel
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: weekly }
    groups:
      actions: { patterns: ["*"] }
  - package-ecosystem: docker
    directory: /
    schedule: { interval: weekly }
    ignore:
      - dependency-name: "*"
        update-types: ["version-update:semver-major"]
      # The image needs etcdutl 3.6.
      - dependency-name: "*etcd"
        update-types: ["version-update:semver-minor"]
