"""The plugins for Meters (`meter_expressions`), clusters (`cluster_lifecycle`) and claims (`claim_owners`)."""
