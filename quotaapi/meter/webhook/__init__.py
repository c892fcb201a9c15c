"""The admission webhook, which reserves quota before an object is stored. Start with `handler`.

which requests arrive   update_conditions, scale
what is admitted        new_work, failure_policy, ephemeral_claims
what is reserved        request_price, reservation, release_wait
what users are told     refusals
"""
