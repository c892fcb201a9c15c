"""The OpenAPI documents, and what kubectl does with them."""
