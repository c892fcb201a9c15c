# shellcheck shell=bash disable=SC2154
# Implements .ci/run --exhaustive: runs the parts that the arguments name, or else all of them, and exits.
# Each part takes less than an hour on two cores, and each test with the mark `exhaustive` is in exactly one.
parts=(slow properties servers meter clusters)
if $with_node; then
    parts+=(chart node workers)
fi
for part in "$@"; do
    if [[ " ${parts[*]} " != *" $part "* ]]; then
        echo "$0: there is no part \"$part\". Choose from: ${parts[*]}" >&2
        exit 2
    fi
done
(($#)) || set -- "${parts[@]}"

source .ci/tools.sh
hack/setup

# Prints the folder with the programs of a virtual environment, which it creates once: pypi_bin PACKAGE...
pypi_bin() {
    local prefix
    prefix=${XDG_CACHE_HOME:-$HOME/.cache}/quotaapi/pypi-$(cksum <<<"$*" | cut -d' ' -f1)
    "$PYTHON" -m venv "$prefix" && "$prefix/bin/pip" install -qq --disable-pip-version-check "$@" >&2 && echo "$prefix/bin"
}
tests() { PATH="$PWD/.venv/bin:$PATH" python -m pytest --quiet "$@"; }
# This also tries more examples of each property than CI does.
without_cluster() { tests --hypothesis-profile=exhaustive -m "(exhaustive or hypothesis) and not e2e and not node" "$@"; }
with_cluster() { KUBE_BIN=$kube PATH="$kube:$PATH" tests -m exhaustive "$@"; }

part_slow() {
    local slow="slow and not e2e and not node and not exhaustive" status=0
    tests --numprocesses 4 --dist loadfile -m "$slow and not flood" tests || status=1
    tests -m "$slow and flood" tests || status=1
    return $status
}
part_properties() { without_cluster tests/unit tests/property; }
part_servers() { without_cluster tests --ignore=tests/{unit,property}; }
part_meter() { with_cluster tests/e2e/meter; }
part_clusters() {
    local airflow jupyterhub
    airflow=$(pypi_bin apache-airflow==3.4.1 apache-airflow-providers-cncf-kubernetes==12.1.1) || return
    jupyterhub=$(pypi_bin jupyterhub==6.3.0 jupyterhub-kubespawner==7.2.1 configurable-http-proxy==0.4.0) || return
    PATH="$PATH:$airflow:$jupyterhub" with_cluster tests/e2e --ignore=tests/e2e/meter
}
part_chart() { with_cluster --randomly-dont-reorganize -m "node and not exhaustive" tests/node; }
part_node() { with_cluster --randomly-dont-reorganize tests/node --ignore=tests/node/test_workers.py; }
part_workers() { with_cluster --randomly-dont-reorganize tests/node/test_workers.py; }

status=0
for part in "$@"; do
    say "the part \"$part\""
    "part_$part" || status=1
done
say "finished with exit code $status"
exit $status
