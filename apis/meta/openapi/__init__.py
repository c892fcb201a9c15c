"""Builds the OpenAPI documents for the served kinds, in the same way as kube-openapi.

builder.py       the OpenAPI v2 and v3 documents
operations.py    the paths and operations of a kind
parameters.py    query and path parameters
schemas.py       the conversion of a kind's schema to an OpenAPI schema
metav1.py        the schemas of the types that all kinds share
gnostic.py       the protobuf encoding of OpenAPI v2
"""
