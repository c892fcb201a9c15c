"""The filters that every request passes through before it reaches an endpoint. `handler_chain` defines their order."""
