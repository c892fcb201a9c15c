"""Webhooks and policies act here as they do in kube-apiserver 1.36, where the kinds are custom resources.

exchange.py             how an exchange is declared: a configuration and one request
webhook_exchanges.py    exchanges about when webhooks are called, and with what
response_exchanges.py   exchanges about what webhooks respond
policy_exchanges.py     exchanges about ValidatingAdmissionPolicies
playback.py             sends all exchanges to either server
outcomes.py             what is compared, and the format of the recording
recorder.py             writes kube-apiserver.jsonl; run it after any change to the exchanges
differences.py          where this server differs, and why
"""
