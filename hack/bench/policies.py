"""The CPU time of the ValidatingAdmissionPolicy plugin for one request: `python -m hack.bench.policies`."""

import asyncio
import gc
import statistics
import time

import re2

from admission.attributes import Attributes
from apis.meta.errors import StatusError
from tests.admission_configurations import a_policy, a_policy_binding
from tests.admission_examples import creating
from tests.builders import a_shoot
from tests.policy_examples import HOSTILE, a_large_shoot, policy_plugin

ROUNDS = 9
USUAL = (
    "object.spec.cloud.aws.workers.all(w, w.autoScalerMax <= 10)",
    "object.spec.cloud.region.startsWith('eu-') && size(object.metadata.name) <= 20",
)


async def measure(attributes: Attributes, requests: int, *expressions: str) -> tuple[float, str]:
    """Seconds for each request, and the answer."""
    re2.purge()
    policy = a_policy(validations=[{"expression": each} for each in expressions])
    plugin, answer = policy_plugin(policy, a_policy_binding()), "admitted"
    started = time.thread_time()
    for _ in range(requests):
        try:
            await plugin.validate(attributes)
        except StatusError as error:
            answer = error.message.rpartition(": ")[2]
    return (time.thread_time() - started) / requests, answer


async def main() -> None:
    large = creating(a_large_shoot())
    gc.freeze()
    cases = {name: (large, 1, [text]) for name, text in HOSTILE.items()}
    cases["two usual expressions"] = creating(a_shoot()), 2000, list(USUAL)
    results: dict[str, list[tuple[float, str]]] = {name: [] for name in cases}
    for _ in range(ROUNDS):
        for name, (attributes, requests, expressions) in cases.items():
            results[name].append(await measure(attributes, requests, *expressions))
    print(f"{'µs of CPU':28} median maximum")
    for name, rounds in results.items():
        micros = [seconds * 1e6 for seconds, _ in rounds]
        print(f"{name:28} {statistics.median(micros):6.0f} {max(micros):7.0f}  {rounds[0][1]}")


if __name__ == "__main__":
    asyncio.run(main())
