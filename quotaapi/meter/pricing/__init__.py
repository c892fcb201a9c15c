"""Calculates what an object costs. Nothing here does I/O or reads a clock.

    pricer              prices any object under one Meter; start here
    price               the result
    built_in            prices pods, services and nodes
    devices             prices ResourceClaims
    extended_resources  finds the devices in a ResourceClaim that a pod is already charged for

The code for a Meter's expressions is in `admission.meter_pricing`, because the server compiles them too. That
package also adds up the resources of pods and claims, which `kubectl quota why` needs as well.
"""
