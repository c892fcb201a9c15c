"""The settings and the navigation of the documentation's site, which `hack/docs` builds."""
