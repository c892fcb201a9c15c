"""Applies the defaults and limits of a namespace's ShootLimitRanges to shoots, with the semantics of
Kubernetes' LimitRanger.
"""
