# shellcheck shell=bash disable=SC2034
# Installs the programs that the tests need, and puts them on the PATH. Source it from the repository's root.
# It sets $kube to the folder with Kubernetes' programs.
# Set $with_node to false beforehand to leave out the image's etcd.
export CI=true
export PIP_USER=0

if [[ $EUID -eq 0 ]]; then
    missing=()
    need() { command -v "$1" >/dev/null || missing+=("${@:2}"); }
    # The etcd that hack/setup gives to users of this Debian. The tests of storage run on it too.
    need etcd etcd-server
    need etcdctl etcd-client
    need kubectl kubernetes-client
    need spin spin
    need gcc gcc libc6-dev
    need jq jq
    need prometheus prometheus
    need prometheus-alertmanager prometheus-alertmanager
    need chromedriver chromium chromium-driver
    need buildah buildah
    need debootstrap debootstrap
    need ip iproute2
    need curl curl
    need faketime faketime
    if ((${#missing[@]})); then
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -qq -o Dpkg::Use-Pty=0 --no-install-recommends "${missing[@]}" >/dev/null
    fi
fi

# Prints the folder with the programs of a conda-forge environment, which it creates once: conda_bin NAME PACKAGE...
conda_bin() {
    local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/quotaapi/$1
    [[ -d $prefix/bin ]] || micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "${@:2}" >&2 || return
    echo "$prefix/bin"
}
tools=(kubernetes-helm=4.2.0 flux=2.8.8 terraform=1.15.5 terraform-provider-kubernetes=3.1.0)
deployment_tools=$(conda_bin "tools-$(cksum <<<"${tools[*]}" | cut -d' ' -f1)" "${tools[@]}")
kube=$(conda_bin kubernetes-1.34.3 kubernetes-{server,client}=1.34.3)
PYTHON=$(conda_bin "python-$(<.python-version)" "python=$(<.python-version)")/python
export PYTHON
newer_python=$(conda_bin python-3.15 python=3.15)/python
nodejs=$(conda_bin nodejs-26 nodejs=26)
# The validator of FOCUS files needs Python 3.12 and NumPy 1, which pyarrow 26 refuses.
# Its folder comes last, so that this Python hides no other.
focus=$(conda_bin focus-validator-2.2.1 python=3.12 pip)
if [[ ! -x $focus/focus-validator ]]; then
    "$focus/python" -m pip install -qq --disable-pip-version-check --root-user-action=ignore focus-validator==2.2.1 pyarrow==25.0.1
fi
actionlint=$(conda_bin actionlint actionlint=1.7.12 shellcheck)
oauth2_proxy=$(conda_bin oauth2-proxy-7.15.1 oauth2-proxy=7.15.1)
export PATH="$deployment_tools:$nodejs:$PATH:$kube:$focus:$actionlint:$oauth2_proxy"
export NODE_PATH=${XDG_CACHE_HOME:-$HOME/.cache}/quotaapi/oidc-provider-9.18.0/node_modules
if [[ ! -d $NODE_PATH/oidc-provider ]]; then
    npm install --prefix "$(dirname "$NODE_PATH")" --ignore-scripts --loglevel=error oidc-provider@9.18.0 >/dev/null
fi
npm install --global --ignore-scripts --loglevel=error axe-core@4.14.2 >/dev/null
if ${with_node:-true} && [[ $EUID -eq 0 ]]; then
    # Tests take the first etcd on the PATH, which should be the one that the image ships.
    shipped_etcd=$(tests/node/image.sh etcd)
    PATH=$shipped_etcd:$PATH
fi
unset PYTHONDONTWRITEBYTECODE
# The same order as in hack/test, so that a failure can be repeated.
export PYTEST_ADDOPTS="${PYTEST_ADDOPTS:-} --randomly-seed=1 --durations=15"

# Creates a virtual environment with quotaapi and the locked test tools: locked_venv PYTHON FOLDER
locked_venv() {
    local install=("$2/bin/python" -m pip install -qq --disable-pip-version-check --no-compile) rust
    local locked=(--no-deps --require-hashes --requirement hack/requirements/test.txt)
    "$1" -m venv "$2" || return
    if ! "${install[@]}" --only-binary=:all: "${locked[@]}" 2>/dev/null; then
        # For Python 3.15, orjson has no wheel below glibc 2.39. pip keeps the one that it compiles in its cache.
        rust=$(command -v cargo) || rust=$(conda_bin rust-1.96 rust=1.96)/cargo || return
        PATH=$PATH:${rust%/*} "${install[@]}" --prefer-binary "${locked[@]}" || return
    fi
    "${install[@]}" --no-index --no-build-isolation --editable .
}

say() { echo "$0, minute $((SECONDS / 60)): $*" >&2; }
