# The workflows pin their actions by commit, because a tag can be moved to other code.
# Dependabot updates each commit, and the version in its comment. For Python packages, use hack/lock.
version: 2
updates:
- package-ecosystem: github-actions
  directories: ["/"]
  schedule:
    interval: monthly
  # One pull request updates all actions, because the tests take a long time.
  groups:
    actions:
      patterns: ["*"]
