"""The certificate of a listener: made once, kept for its owner alone, or given."""

import importlib.util
import os
import sys

import pytest

from mrcore.errors import InputError, MrcoreError
from mrcore.net.certificates import NAME, load_certificate, own_certificate


@pytest.fixture
def only_openssl(monkeypatch):
    monkeypatch.setitem(sys.modules, "cryptography", None)  # as if it were not installed


def kept(folder):
    return os.path.join(os.fsencode(folder), NAME)


def check_kept(folder):
    made = own_certificate(os.fsencode(folder))
    assert own_certificate(os.fsencode(folder)).binding == made.binding
    assert os.stat(kept(folder)).st_mode & 0o777 == 0o600
    assert made.pin == "sha256:" + made.binding.hex()
    return made


@pytest.mark.skipif(importlib.util.find_spec("cryptography") is None, reason="cryptography is not installed")
def test_a_certificate_made_by_the_python_package_is_kept(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", "")
    check_kept(tmp_path)


def test_a_certificate_made_by_the_openssl_command_is_kept(tmp_path, only_openssl):
    first = check_kept(tmp_path / "a")
    second = check_kept(tmp_path / "b")
    assert first.binding != second.binding


def test_without_the_package_and_openssl_the_error_names_both(tmp_path, monkeypatch, only_openssl):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(MrcoreError, match=r"pip install .*(\[cluster\]|extra 'cluster').*openssl"):
        own_certificate(os.fsencode(tmp_path))
    assert os.listdir(tmp_path) == []


def test_a_given_key_must_match_its_certificate_and_be_private(tmp_path):
    first, _ = (own_certificate(os.fsencode(tmp_path / name)) for name in "ab")
    first_key = kept(tmp_path / "a")
    second_key = kept(tmp_path / "b")
    key, _, certificate = (tmp_path / "a" / os.fsdecode(NAME)).read_text().partition("-----BEGIN CERTIFICATE")
    chain = tmp_path / "chain.pem"
    other = (tmp_path / "b" / os.fsdecode(NAME)).read_text()
    chain.write_text("-----BEGIN CERTIFICATE" + certificate + other[other.index("-----BEGIN CERTIFICATE") :])
    assert load_certificate(os.fsencode(chain), first_key).binding == first.binding
    with pytest.raises(InputError, match=r"cannot use certificate and key: .*chain\.pem and .*matching pair"):
        load_certificate(os.fsencode(chain), second_key)
    os.chmod(first_key, 0o644)
    with pytest.raises(InputError, match="secret file is accessible to other users"):
        own_certificate(os.fsencode(tmp_path / "a"))
    (tmp_path / "key").write_text(key)
    (tmp_path / "key").chmod(0o600)
    with pytest.raises(InputError, match="no certificate: "):
        load_certificate(os.fsencode(tmp_path / "key"), os.fsencode(tmp_path / "key"))
    with pytest.raises(InputError, match="cannot read: "):
        load_certificate(b"/nowhere", second_key)
