"""Decodes and encodes JSON and YAML. `codec` is the public interface, and the other modules support it."""
