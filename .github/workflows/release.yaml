# Publishes a release when a version tag is pushed. RELEASING.md lists the settings that this needs.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # The tests take a long time, so a missing setting is reported first.
  settings:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
    - name: Check that there is a registry
      env:
        REGISTRY: ${{ vars.IMAGE_REGISTRY }}
      run: |
        if [ -z "$REGISTRY" ]; then
          echo "::error::Set the repository variable IMAGE_REGISTRY to your registry's host. See RELEASING.md."
          exit 1
        fi

  test:
    needs: settings
    uses: ./.github/workflows/test.yaml

  exhaustive:
    needs: settings
    uses: ./.github/workflows/exhaustive.yaml

  # This job runs build tools from PyPI, so it gets neither write permissions nor the registry's password.
  build:
    needs: settings
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version-file: .python-version
    - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
      with:
        # The version that .ci/run tests.
        version: v4.2.0
    - name: Build the files
      env:
        REGISTRY: ${{ vars.IMAGE_REGISTRY }}
        SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}
      run: hack/release --image "$REGISTRY/${GITHUB_REPOSITORY,,}" --tag "$GITHUB_REF_NAME"
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: dist
        path: dist

  publish:
    needs: [test, exhaustive, build]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    steps:
    - name: Name the image after this repository
      env:
        REGISTRY: ${{ vars.IMAGE_REGISTRY }}
      run: |
        echo "IMAGE=$REGISTRY/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
        echo "VERSION=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
      with:
        name: dist
        path: dist

    - uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
    - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
    # The push below reuses these layers from the builder's cache.
    - name: Build the image and start it
      run: |
        for architecture in amd64 arm64; do
          docker buildx build --platform "linux/$architecture" --load --tag "quotaapi:$architecture" .
          docker run --rm --interactive --read-only --platform "linux/$architecture" --entrypoint sh \
            "quotaapi:$architecture" <hack/check-image
        done
    - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
      with:
        registry: ${{ vars.IMAGE_REGISTRY }}
        username: ${{ secrets.REGISTRY_USERNAME || github.actor }}
        password: ${{ secrets.REGISTRY_PASSWORD || github.token }}
    - name: Push the image
      uses: docker/build-push-action@53b7df96c91f9c12dcc8a07bcb9ccacbed38856a # v7.3.0
      with:
        context: .
        platforms: linux/amd64,linux/arm64
        push: true
        tags: ${{ env.IMAGE }}:${{ env.VERSION }}
        labels: |
          org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
          org.opencontainers.image.revision=${{ github.sha }}
          org.opencontainers.image.version=${{ env.VERSION }}

    # This comes last, so that no published chart refers to an image that doesn't exist.
    - name: Publish the files
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        awk '/^## / { section++; next } section == 1' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
        gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "quotaapi $VERSION" --notes-file "$RUNNER_TEMP/notes.md"
