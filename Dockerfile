FROM python:3.14.8-slim-trixie AS base
# The embedded etcd, and its tools for `quotaapi restore`. PyPI's etcd can lose acknowledged writes.
RUN apt-get update && apt-get install --yes --no-install-recommends etcd-server etcd-client \
    && rm -r /var/lib/apt/lists/*

FROM base AS build
WORKDIR /source
RUN python -m venv /opt/quotaapi
COPY hack/image hack/image
RUN /opt/quotaapi/bin/pip install --no-cache-dir --disable-pip-version-check \
    --require-hashes --only-binary :all: --requirement hack/image/requirements.txt
COPY setup.cfg pyproject.toml README.md ./
COPY quotaapi quotaapi
COPY admission admission
COPY storage storage
COPY apis apis
# Nothing is downloaded here: all that the build needs is in requirements.txt.
RUN /opt/quotaapi/bin/pip install --no-cache-dir --no-index --no-deps --no-build-isolation . \
    && /opt/quotaapi/bin/pip uninstall --yes setuptools pip
RUN /opt/quotaapi/bin/python hack/image/sbom.py > /opt/quotaapi/sbom.cdx.json

FROM base
# OpenShift runs the image with a random uid, in group 0.
RUN useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin quotaapi \
    && install --directory --owner quotaapi --group 0 --mode 0775 /data
COPY --from=build /opt/quotaapi /opt/quotaapi
ENV PATH=/opt/quotaapi/bin:$PATH
# Some runtimes set no HOME for a uid that /etc/passwd lacks, and the Kubernetes client can't be imported without one.
ENV HOME=/home/quotaapi
# Each TLS connection has a buffer of 256 KiB, of which it uses little. By default glibc soon puts these buffers on its
# heap, where all their pages become resident over time. The second setting keeps it from shrinking the heap too eagerly.
ENV MALLOC_MMAP_THRESHOLD_=262144 MALLOC_TRIM_THRESHOLD_=8388608
USER 10001
WORKDIR /data
# The server writes only here, so the root file system may be read-only.
VOLUME /data
EXPOSE 8443
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/quotaapi/bin/quotaapi"]
# In a pod, the server uses the pod's service account. Elsewhere it needs a certificate and a list of users, and
# says so (docs/tasks/stand-alone.md).
CMD ["serve", "--bind-address=::", "--data-dir=/data/quotaapi.data"]
