"""Builds bindings and Shoots for the histories that `quotaapi.cli.demo.server.play` sends."""

from apis.meta.values import Object

_BINDING = {"kind": "CrossSecretBinding", "name": "aws"}


def binding(project: str, sponsor: str, *quotas: str) -> Object:
    """Returns the binding of a project to the cloud account and the quotas in the namespace `sponsor`."""
    return {
        "kind": _BINDING["kind"],
        "metadata": {"namespace": project, "name": _BINDING["name"]},
        "secretRef": {"namespace": sponsor, "name": "aws-account"},
        "quotas": [{"namespace": sponsor, "name": quota} for quota in quotas],
    }


def shoot(project: str, name: str, machine_type: str, machines: int) -> Object:
    worker = {
        "name": "workers",
        "machineType": machine_type,
        "volumeType": "disk",
        "volumeSize": "50Gi",
        "autoScalerMin": 1,
        "autoScalerMax": machines,
    }
    cloud = {
        "profile": "aws",
        "region": "eu-west-1",
        "secretBindingRef": _BINDING,
        "aws": {"workers": [worker], "zones": ["eu-west-1a"]},
    }
    spec = {"cloud": cloud, "kubernetes": {"version": "1.34.1"}}
    return {"kind": "Shoot", "metadata": {"namespace": project, "name": name}, "spec": spec}
