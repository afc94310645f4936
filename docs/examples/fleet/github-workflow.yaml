# A GitHub Actions workflow that fails if a cluster has no fresh backup. See docs/fleet.md.
# Save it in .github/workflows/, and list the expected clusters in clusters.txt, one per line.
# Replace the image with the one in your registry.
name: etcd backups
on:
  schedule:
    - cron: "47 6 * * *"
permissions:
  contents: read
jobs:
  fleet:
    runs-on: ubuntu-latest
    env:
      BACKUP_STORE: s3://my-bucket/etcd
      AWS_REGION: eu-central-1
      AWS_ACCESS_KEY_ID: ${{ secrets.READ_ONLY_KEY_ID }}
      AWS_SECRET_ACCESS_KEY: ${{ secrets.READ_ONLY_SECRET }}
    steps:
      - uses: actions/checkout@v7
      - env:
          IMAGE: localhost/etcd-upkeep/etcd-upkeep:0.6.3
        # Docker would pull a localhost/ image from whatever listens on the runner's ports 443 and 80.
        run: >-
          case $IMAGE in localhost/*) pull=never ;; *) pull=missing ;; esac;
          docker run --rm --pull "$pull" -e BACKUP_STORE -e AWS_REGION -e AWS_ACCESS_KEY_ID -e AWS_SECRET_ACCESS_KEY
          -v "$PWD/clusters.txt:/clusters.txt:ro" "$IMAGE"
          fleet --expect-file /clusters.txt
