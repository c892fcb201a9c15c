name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    # .ci/run installs its tools from Debian. This release has the same etcd as the image.
    container:
      image: debian:trixie
      # The tests kill servers, and an init process has to reap their orphans. Chromium needs more than 64 MB of shared memory.
      options: --init --shm-size=1g
    timeout-minutes: 120
    steps:
    - name: Install what the actions need
      run: apt-get update && apt-get install --yes --no-install-recommends bzip2 ca-certificates git
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
    # The tests on a real node need cgroup v1, which GitHub's runners don't have. RELEASING.md says when to run them.
    - run: .ci/run --without-node
    - run: .ci/run --without-node --exhaustive slow

  # .ci/run also checks the site. This job lets reviewers download it within minutes.
  docs:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version-file: .python-version
    - run: hack/docs
      env:
        SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.sha }}
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: site
        path: build/site

  image:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - run: docker build --tag quotaapi .
    - run: docker run --rm --interactive --read-only --entrypoint sh quotaapi <hack/check-image
