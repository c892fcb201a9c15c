"""The plugins for Shoots and bindings.

defaults and limits   limit_ranger, expiration_annotation
references            reference_manager, omitted_quotas
deletion              deletion_confirmation, protected_finalizers
"""
