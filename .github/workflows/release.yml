# Builds and publishes a release when its tag is pushed. It needs no secret. docs/releasing.md describes the first publication.
# This workflow is untried: the release step `publish` runs its two scripts on one architecture, against registries on loopback, and without
# trusted publishing.
# After a failure, re-run only the failed jobs: a new build has other checksums, and cannot replace what is already published.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

env:
  # The scripts change the owner to lower case.
  REGISTRY: ghcr.io/${{ github.repository_owner }}

# Both runners have Buildah, Skopeo, Helm and Python. Each builds the image of its own architecture, and runs it to check its binaries.
jobs:
  build-arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: >-
          npm run release -- --out "$RUNNER_TEMP/arm64" --tag "$GITHUB_REF_NAME" --arch arm64
          --registry "$REGISTRY" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v7
        with:
          name: arm64
          path: ${{ runner.temp }}/arm64
          compression-level: 0

  build:
    needs: build-arm64
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: arm64
          path: ${{ runner.temp }}/arm64
      - run: >-
          npm run release -- --out "$RUNNER_TEMP/release" --tag "$GITHUB_REF_NAME" --arch amd64 --images-from "$RUNNER_TEMP/arm64"
          --registry "$REGISTRY" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: ${{ runner.temp }}/release
          compression-level: 0

  # The remaining jobs have credentials, so they install no packages.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the GitHub release
      packages: write # the image and the chart
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: ${{ runner.temp }}/release
      # Buildah, Skopeo and Helm all read Docker's credentials.
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Publish the image and the chart
        run: npm run release:publish -- --from "$RUNNER_TEMP/release" --only oci --registry "$REGISTRY"
      # The release is a draft until it has all its files.
      - name: Create the GitHub release
        working-directory: ${{ runner.temp }}/release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release view "$GITHUB_REF_NAME" > /dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file NOTES.md
          gh release upload "$GITHUB_REF_NAME" ./* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false

  # No job waits for this one, so the GitHub release exists even if npm refuses a package.
  # npm trusts this workflow by its file name, and adds provenance if the repository is public. That needs npm 11.5.1, and Node 24 has a
  # newer one.
  npm:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write # trusted publishing
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: ${{ runner.temp }}/release
      - name: Publish the client and the test server
        run: npm run release:publish -- --from "$RUNNER_TEMP/release" --only npm --npm-registry "$(npm config get registry)"
