# Shows whether a new release of Python or of a package breaks quotaapi, or deprecates something that it uses.
name: Newest packages

on:
  schedule:
  - cron: "43 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.x"]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: actions/setup-python@v5
      with:
        python-version: ${{ matrix.python }}
        check-latest: true
    - run: .ci/newest
      env:
        PYTHON: python3
