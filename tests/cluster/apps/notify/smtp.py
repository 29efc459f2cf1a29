"""The SMTP server of aiosmtpd on loopback, with STARTTLS at 2587 and TLS at 2465. It wants the account bko.

Arguments: a folder, a certificate and its key. Each mail becomes a line of JSON in FOLDER/mails. While FOLDER/hold
exists, the sender gets no answer.
"""

import asyncio
import email
import email.policy
import json
import pathlib
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult

folder = pathlib.Path(sys.argv[1])
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(sys.argv[2], sys.argv[3])


class Handler:
    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        record = {name.lower(): str(value).strip() for name, value in mail.items()}
        record.update(recipients=envelope.rcpt_tos, text=mail.get_content())
        with (folder / "mails").open("a") as mails:
            mails.write(json.dumps(record) + "\n")
        while (folder / "hold").exists():
            await asyncio.sleep(0.05)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, account):
    return AuthResult(success=(account.login, account.password) == (b"bko", b"canary-password"), handled=False)


def session(**options):
    return lambda: SMTP(
        Handler(), hostname="mail.example.org", authenticator=authenticate, auth_required=True, **options
    )


async def main():
    loop = asyncio.get_running_loop()
    await loop.create_server(session(auth_require_tls=False), "127.0.0.1", 2465, ssl=tls)
    await loop.create_server(session(tls_context=tls, require_starttls=True), "127.0.0.1", 2587)
    (folder / "mails").touch()
    await asyncio.Event().wait()


asyncio.run(main())
