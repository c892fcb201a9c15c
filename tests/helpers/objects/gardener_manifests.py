"""Finds Gardener's example manifests. If they are missing, importing this module skips the importer.

In CI it fails instead, if the folder that should hold them exists. A clone without that folder passes.
"""

import os

import pytest

from tests.helpers.server.process import ROOT

MANIFESTS = ROOT.parent / "shared" / "manifests"

if not MANIFESTS.is_dir():
    _reason = f"Gardener's example manifests are not in {MANIFESTS}"
    if os.environ.get("CI") and MANIFESTS.parent.is_dir():
        pytest.fail(_reason, pytrace=False)
    pytest.skip(_reason, allow_module_level=True)
