"""Computes what an object costs. Nothing here does I/O or reads a clock.

pricer    the interface: `Pricer` and `Price`
built_in  pods, services and nodes

The expressions of Meters are in `admission.meter_pricing`, since the server compiles them too. That package also adds up the
resources of pods and claims, which `kubectl quota why` needs as well.
"""
