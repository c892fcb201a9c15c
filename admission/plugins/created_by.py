"""Records in an annotation which user created a Shoot or a claim.

Claims that a meter creates don't get the annotation.
"""

from admission.attributes import UpdateAttributes, WriteAttributes
from admission.plugins.lookups import SHOOTS
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.group import GROUP
from apis.meta.unstructured import text_at

CREATED_BY = f"{GROUP}/createdBy"


class CreatedBy:
    """Sets the `createdBy` annotation to the user who created the object. Clients can neither set nor change it."""

    async def admit(self, attributes: WriteAttributes) -> None:
        if attributes.resource.plural not in (SHOOTS, QUOTA_CLAIM.plural) or attributes.subresource:
            return
        metadata = attributes.obj["metadata"]
        author: str | None = attributes.user.name
        if isinstance(attributes, UpdateAttributes):
            author = (attributes.old["metadata"].get("annotations") or {}).get(CREATED_BY)
        elif text_at(attributes.obj, "spec", "objectRef", "cluster"):
            author = None
        annotations = metadata.get("annotations") or {}
        if annotations.get(CREATED_BY) == author:
            return
        # Build a new dict, because in an update the annotations may be shared with the old object.
        others = {key: value for key, value in annotations.items() if key != CREATED_BY}
        if author is not None:
            others[CREATED_BY] = author
        if others:
            metadata["annotations"] = others
        else:
            del metadata["annotations"]
