# A GitHub Actions workflow that fails if a cluster has no fresh backup. See docs/fleet.md.
# Save it in .github/workflows/, and list the expected clusters in clusters.txt, one per line.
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
      - run: >-
          docker run --rm -e BACKUP_STORE -e AWS_REGION -e AWS_ACCESS_KEY_ID -e AWS_SECRET_ACCESS_KEY
          -v "$PWD/clusters.txt:/clusters.txt:ro" localhost/etcd-upkeep/etcd-upkeep:0.6.1
          fleet --max-age 26h --expect-file /clusters.txt
