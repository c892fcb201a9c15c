"""The HTTP proxy that was configured when the tests started.

`tests/conftest.py` removes it from the environment, because it can't reach the tests' own servers. A test that
downloads something must pass these variables on.
"""

import os

PROXY_VARIABLES = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
