"""Server-side apply and `metadata.managedFields`, like apimachinery's util/managedfields.

managed_fields.py            identifies, sorts and validates managedFields entries
managed_fields_updater.py    computes the entries after a create or an update
apply.py                     implements server-side apply
conflicts.py                 reports conflicts between an apply and other field managers
"""
