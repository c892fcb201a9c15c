"""The meter's certificate and tokens, and the port that uses them."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from io import BytesIO

import aiohttp
import pytest

from apis.meta.values import Object
from quotaapi.https.pki import LEAF
from quotaapi.https.service_certificate import names_of
from quotaapi.meter.installation.credentials import TOKEN_SECONDS, WebhookSecret
from quotaapi.meter.installation.endpoints import MAX_REVIEW_BYTES, Endpoints, Reviewer, ServingCertificate, listening
from tests.helpers.waiting import until

HOST = "127.0.0.1"
REVIEW = b'{"request": {"uid": "1"}}'


def now() -> datetime:
    return datetime.now(UTC)


def fresh(at: datetime | None = None) -> WebhookSecret:
    return WebhookSecret().renewed(HOST, at or now())


def test_another_replica_reads_the_secret_and_changes_nothing() -> None:
    first = fresh()

    second = WebhookSecret.of_secret(first.secret_data()).renewed(HOST, now())

    assert second == first
    assert second.is_token(first.token(now()), now())


def test_a_token_expires() -> None:
    credentials = fresh()
    then = now()

    later = then + timedelta(seconds=TOKEN_SECONDS + 1)

    assert not credentials.is_token(credentials.token(then), later)


def test_only_the_key_makes_tokens() -> None:
    credentials = fresh()
    time, _, signature = credentials.token(now()).partition("-")
    forged = ["", "-", "ü", time, f"{int(time) + 1}-{signature}", fresh().token(now())]

    assert [token for token in forged if credentials.is_token(token, now())] == []
    assert not WebhookSecret().is_token(WebhookSecret().token(now()), now())


def test_replicas_with_different_addresses_agree_on_one_certificate() -> None:
    both = fresh().renewed("meter.example.com", now())

    assert both.renewed(HOST, now()) == both
    assert names_of(both.certificate) == ["meter.example.com", HOST]


@pytest.mark.parametrize("field", ["cert", "key", "ca_bundle"])
def test_a_damaged_certificate_is_replaced(field: str) -> None:
    good = fresh()
    damaged = replace(good, certificate=replace(good.certificate, **{field: b"nonsense"}))

    repaired = damaged.renewed(HOST, now())

    assert repaired.certificate.key not in (good.certificate.key, b"nonsense")
    assert repaired.key == good.key


class Port:
    """A listener whose certificate is due for renewal, and which accepts the token `good`."""

    def __init__(self) -> None:
        self.url = ""
        self.credentials = fresh(now() - LEAF.lifetime + timedelta(days=1))
        self.certificate = ServingCertificate(self.credentials.certificate)
        self.reviews: list[Object] = []
        self.go = asyncio.Event()
        """Reviews with the field `pad` wait for this."""
        self.endpoints = Endpoints({"review": Reviewer(self._review, "good".__eq__)}, lambda: "")

    async def _review(self, review: Object) -> Object:
        self.reviews.append(review)
        if "pad" in review:
            await self.go.wait()
        return {}

    async def call(self, path: str, body: bytes | None = None, trusting: WebhookSecret | None = None) -> int:
        bundle = (trusting or self.credentials).certificate.ca_bundle.decode()
        tls = ssl.create_default_context(cadata=bundle)
        method, data = ("GET", None) if body is None else ("POST", BytesIO(body))
        async with (
            aiohttp.ClientSession() as session,
            session.request(method, self.url + path, data=data, ssl=tls) as response,
        ):
            return response.status


@pytest.fixture
async def port() -> AsyncIterator[Port]:
    made = Port()
    async with listening(made.endpoints, (HOST, 0), made.certificate) as number:
        made.url = f"https://{HOST}:{number}"
        yield made


async def test_the_renewed_bundle_is_valid_before_and_after_the_port_changes_over(port) -> None:
    renewed = port.credentials.renewed(HOST, now())
    assert renewed.trusts(port.certificate.served)
    assert not fresh().trusts(port.certificate.served)
    assert await port.call("/livez", trusting=renewed) == 200

    port.certificate.serve(renewed.certificate)

    assert await port.call("/livez", trusting=renewed) == 200
    with pytest.raises(aiohttp.ClientConnectorCertificateError):
        await port.call("/livez")


async def test_only_a_review_with_a_token_is_judged(port) -> None:
    assert await port.call("/review/bad", REVIEW) == 403
    for body in (b"", b"{", b"[]", b'{"request": []}', b'{"request": {}}'):
        assert await port.call("/review/good", body) == 400
    assert await port.call("/review/good", b" " * (MAX_REVIEW_BYTES + 1)) == 413
    assert port.reviews == []

    assert await port.call("/review/good", REVIEW) == 200


async def test_large_reviews_take_turns_and_do_not_delay_small_ones(port) -> None:
    large = b'{"pad": "\xff%s", "request": {"uid": "1"}}' % (b"\\u003c" * 1_500_000)
    calls = asyncio.gather(*(port.call("/review/good", large) for _ in range(3)))
    await until(lambda: len(port.reviews) == 1)

    assert await port.call("/review/good", REVIEW) == 200
    assert len(port.reviews) == 2

    port.go.set()
    assert await calls == [200] * 3


async def test_a_replica_that_is_ending_is_not_ready_but_still_judges(port) -> None:
    assert await port.call("/readyz") == 200

    port.endpoints.draining = True

    assert (await port.call("/readyz"), await port.call("/review/good", REVIEW)) == (503, 200)
