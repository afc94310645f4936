name: Feature request
description: Suggest a feature or an improvement
labels: [enhancement]
body:
  - type: textarea
    id: problem
    attributes:
      label: What problem do you want to solve?
      description: Include the size of the cluster, where it runs, and your current workaround.
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: Proposed solution
      description: For example, a variable, a chart value, a command or a field in the report.
  - type: checkboxes
    id: promise
    attributes:
      label: Safety guarantee
      description: >-
        Nothing is removed from a cluster before a verified backup exists. An unhealthy cluster is backed up and otherwise
        left alone.
      options:
        - label: My proposal keeps this guarantee
