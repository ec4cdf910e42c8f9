"""What a worker process is told comes back as it was said."""

from hypothesis import given
from hypothesis import strategies as st

from mrcore.executors.attach import Attach, decode_attach, encode_attach

COUNT = st.integers(0, 1 << 62)


DISK = st.none() | st.tuples(st.binary(), st.none() | COUNT, st.text())


@given(
    st.builds(
        Attach, st.binary(), st.binary(), st.binary(), st.text(), COUNT, COUNT, DISK, COUNT, st.binary(), st.binary()
    )
)
def test_an_attach_message_round_trips(attach):
    assert decode_attach(encode_attach(attach)) == attach
