"""The kinds for Gardener's users. Each module is named after its kind, except for `workers`, a part of a Shoot."""
