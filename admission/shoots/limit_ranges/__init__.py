"""Applies the defaults and limits of a namespace's ShootLimitRanges to shoots.

The rules are the same as in Kubernetes' LimitRanger.
"""
