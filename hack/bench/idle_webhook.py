"""A validating webhook that admits every request. It is built on the same libraries as the meter.

Usage: idle_webhook.py PORT CERT KEY
"""

import json  # noqa: TID251 -- a comparison must not depend on this checkout's codec
import ssl
import sys

import uvloop
from aiohttp import web


async def _review(request: web.Request) -> web.Response:
    review = json.loads(await request.read())
    review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
    return web.json_response(review)


async def _health(_request: web.Request) -> web.Response:
    return web.Response()


def main(port: str, certificate: str, key: str) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    app = web.Application()
    app.add_routes([web.post("/", _review), web.get("/", _health)])
    loop = uvloop.new_event_loop()
    web.run_app(app, host="127.0.0.1", port=int(port), ssl_context=tls, access_log=None, loop=loop)


if __name__ == "__main__":
    main(*sys.argv[1:])
