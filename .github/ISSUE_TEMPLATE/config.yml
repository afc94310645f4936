blank_issues_enabled: true
contact_links:
  - name: Report a vulnerability
    url: https://github.com/no.owner/etcd-upkeep/security/advisories/new
    about: Report it privately. SECURITY.md has the guarantees and the threat model.
  - name: Troubleshooting
    url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/troubleshooting.md
    about: Symptoms, causes and fixes.
