# Proposes updates once a month. Compatible ones come together, because each pull request runs all checks.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    open-pull-requests-limit: 1
    schedule:
      interval: monthly
    groups:
      crates:
        update-types: [patch]
  - package-ecosystem: npm
    directory: /
    open-pull-requests-limit: 1
    schedule:
      interval: monthly
    groups:
      packages:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    open-pull-requests-limit: 1
    schedule:
      interval: monthly
    groups:
      actions:
        update-types: [minor, patch]
