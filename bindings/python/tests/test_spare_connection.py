"""The option `spare_connection`."""

import select
import socket

import pytest

# A session is 2 to 4 s old at its first spare.
FIRST_SPARE_SECS = 4.5


@pytest.mark.parametrize("options", [{}, {"spare_connection": False}])
def test_a_session_dials_a_second_endpoint_unless_the_spare_is_turned_off(face, member, options):
    wants_spare = not options
    with socket.socket() as second:
        second.bind(("127.0.0.1", 0))
        endpoints = [member.endpoint, f"127.0.0.1:{second.getsockname()[1]}"]
        with face.entered(face.connect(endpoints, **options)) as client:
            session = face.do(client.session(10))
            # Until now the port has refused connections, so the client uses the member.
            second.listen()
            dialled, _, _ = select.select([second], [], [], 60 if wants_spare else FIRST_SPARE_SECS)
            assert bool(dialled) == wants_spare
            face.do(session.close())
