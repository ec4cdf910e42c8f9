"""The scanner of addresses against regular expressions and ``ipaddress``."""

import ipaddress
import json
import random
import re

import pytest
from corpus_reference import batch_of

from mrcore.kernels.corpus.addresses import mask_batch, mask_text

LETTER = "A-Za-z\u00c0-\u053f"
EMAIL = re.compile(
    rf"[{LETTER}0-9_%+-][{LETTER}0-9._%+-]*@(?:[{LETTER}0-9-]+\.)+(?:[Xx][Nn]--[{LETTER}0-9-]+|[{LETTER}]{{2,}})"
)
FOUR_NUMBERS = re.compile(r"(?<![A-Za-z0-9])(?<!\d\.)\d+\.\d+\.\d+\.\d+(?![A-Za-z0-9]|\.\d)", re.ASCII)
PROTOCOL_ASSIGNMENTS = ipaddress.ip_network("192.0.0.0/24")  # versions of Python disagree about it
EMAIL_PIECES = [
    "@", "@", ".", ".", "a", "bc", "Z", "org", "a@b.", ".com", "1", "-", "_", "%", "+", " ", "\0", "xn--", "XN--", "[",
    "`", "{", "/", ":", "\u00bf", "\u00c0", "\u00e9", "\u044f", "\u053f", "\u0540", "\u4e2d", "\U0001f600",
]  # fmt: skip
NUMBERS = ["0", "1", "8", "10", "99", "127", "168", "172", "192", "224", "255"] * 4 + ["256", "01", "1000", "10001", ""]
SEPARATORS = ["."] * 24 + [" ", " ", " ", ". ", "..", "v", "Z", ":", "/", "-", "_", "@", "\u00e9", "\u4e2d"]


def is_public(spelling):
    try:
        address = ipaddress.IPv4Address(spelling)
    except ValueError:
        return False
    return address.is_global and not address.is_multicast and address not in PROTOCOL_ASSIGNMENTS


def reference(text, is_email, replacement):
    """Returns the new text, and the number of addresses that were replaced."""
    pattern = EMAIL if is_email else FOUR_NUMBERS

    def is_replaced(spelling):
        return spelling != replacement and (is_email or is_public(spelling))

    count = sum(map(is_replaced, pattern.findall(text)))
    return pattern.sub(lambda match: replacement if is_replaced(match[0]) else match[0], text), count


def masked(text, is_email, replacement="#"):
    return mask_text(text.encode(), is_email, replacement.encode()).decode()


def random_text(chance, is_email):
    count = chance.randrange(25)
    if is_email:
        return "".join(chance.choices(EMAIL_PIECES, k=count))
    return "".join(chance.choice(NUMBERS) + chance.choice(SEPARATORS) for _ in range(count))[: chance.randrange(90)]


@pytest.mark.parametrize("is_email", [True, False])
def test_random_texts_are_masked_as_by_the_reference(is_email):
    chance = random.Random(1)
    addresses = 0
    for _ in range(20_000):
        text = random_text(chance, is_email)
        wanted, count = reference(text, is_email, "#")
        assert masked(text, is_email) == wanted, text
        addresses += count
    assert addresses > 1000


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("Write to jo.doe+news@mail.example.co.uk.", "Write to #."),
        ("<a@example.org>,b@example.org", "<#>,#"),
        ("see...a@example.org ...b@example.org", "# ...#"),
        ("m\u00fcller@b\u00fccher.example \u044f@\u044f.\u0440\u0444", "# #"),
        ("a@example.xn--p1ai A@EXAMPLE.XN--P1AI", "# #"),
        ("\u8bf7\u5199a@example.org\u8c22\u8c22", "\u8bf7\u5199#\u8c22\u8c22"),
        ("x@y@example.org", "x@#"),
        ("ann@2x.com ann@163.com logo@png.org ann@mail.jsp ann@example.woff22", "# # # # #22"),
        ("ann@example.org.png ann@163.com.pdf", "# #"),
        ("git@example.org git@example.org: write git@example.org/ann git@example.org:", "# #: write #/ann #:"),
        ("ann@example.org:secret digit@example.org:a", "#:secret #:a"),
    ],
)
def test_email_addresses_are_replaced(text, wanted):
    assert masked(text, True) == wanted


@pytest.mark.parametrize(
    "text",
    [
        "",
        "@",
        "@example.org",
        "...@example.org",
        "a@",
        "user@localhost",
        "a@b.c",
        "a@b.\u00e9",
        "a@.org",
        "a@b..org",
        "a @example.org",
        "react@18.2.0",
        "a@192.0.2.1",
        "logo@2x.png",
        "img/Icon-60@3X.PNG",
        "a@1.5x.webp?v=2",
        "logo@2x.3f9a.min.jpg.",
        "logo@2x-dark.svg",
        "icon@dark.gif",
        "font@bold.woff2",
        "clip@2x.mp4",
        "vue@2.6.min.js",
        "git@github.com:ann/mill.git",
        "git@host.example:~/mill",
        "ssh://git@host.example:22/a",
        "ssh://git@host.example/a",
    ],
)
def test_text_that_is_not_an_email_address_is_not_masked(text):
    assert masked(text, True) == text


def test_public_addresses_are_replaced_in_their_usual_surroundings():
    text = "8.8.8.8, http://1.2.3.4:80/ (5.6.7.0/24) 9.9.9.1-9.9.9.9 or 223.255.255.255."
    assert masked(text, False) == "#, http://#:80/ (#/24) #-# or #."


@pytest.mark.parametrize(
    "text",
    [
        "",
        ".",
        "1.2.3",
        "1.2.3.",
        "1.2.3.4.5",
        "1.2.3.4.5.6.7.8",
        "v1.2.3.4",
        "1.2.3.4rc1",
        "1.2.3.256",
        "01.2.3.4",
        "1.2.3.04",
        "10001.2.3.4",
        "1.2.3.10001",
        "1..2.3.4",
        "10.1.2.3",
        "127.0.0.1",
        "192.168.0.1",
        "255.255.255.0",
    ],
)
def test_text_that_is_not_a_public_ip_address_is_not_masked(text):
    assert masked(text, False) == text


def test_masking_is_correct_at_the_boundaries_of_special_ip_ranges():
    networks = [f"{first}.{second}.0" for first in range(256) for second in (0, 255)]
    for first in 100, 169, 172, 192, 198, 203:
        networks += [f"{first}.{second}.{third}" for second in range(256) for third in (0, 255)]
    networks += [f"{prefix}.{third}" for prefix in ("192.0", "198.51", "203.0") for third in range(256)]
    for address in [f"{network}.{host}" for network in networks for host in (0, 255)]:
        assert masked(address, False) == ("#" if is_public(address) else address)


@pytest.mark.parametrize(
    ("is_email", "replacement"),
    [(True, "a@b.org"), (True, ""), (True, "\u00e9" * 50), (False, "1.1.1.1"), (False, ""), (False, "#" * 100)],
    ids=range(6),
)
def test_a_batch_is_masked_but_for_removed_documents_and_the_replacement_itself(is_email, replacement):
    chance = random.Random(2)
    texts = [random_text(chance, is_email) + chance.choice(["", " a@b.org 1.1.1.1"]) for _ in range(2000)]
    texts[1000] = "c@d.org 8.8.8.8 " * 5000  # the buffer has to grow in the middle of a text
    batch = batch_of(b"".join(json.dumps({"text": text}).encode() + b"\n" for text in texts))
    assert not batch.parse(1)
    wanted = [reference(text, is_email, replacement) for text in texts]
    for index in range(0, len(texts), 7):
        batch.reasons[index] = b',"rule":"other"'
        wanted[index] = (None, 0)
    counts = mask_batch(batch, is_email, replacement.encode())
    assert counts == [(index, count) for index, (_, count) in enumerate(wanted) if count]
    assert batch.strings() == [text for text, _ in wanted]


def test_a_batch_needs_decoded_texts():
    with pytest.raises(ValueError, match="no field is decoded"):
        mask_batch(batch_of(b'{"text": "a@b.org"}\n'), True, b"#")
