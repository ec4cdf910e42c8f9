"""Converts the status and error code of an HTTP response into an error with a remedy, for all HTTP stores."""

from __future__ import annotations

import contextlib
import re
from typing import Any

from mrcore.errors import shown
from mrcore.storage.stores.retries import TransientError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

MESSAGE_CHARS_MAX = 600  # AWS names the role, the action, the resource and the policy in about 400
_SECRET_CHARS_MIN = 6  # hiding shorter values would garble the message
# Matches secrets that mrcore does not know, such as the signature that the server expected or a library's token.
_LIKELY_SECRET = r"(?i)[a-z0-9+%]{32}[\w+/=%.-]*|(?:(?<=signature=)|(?<=token=)|(?<=\bsig=))[^\s&,]+"
CONTROL_CHARACTER = r"[\0-\x08\x0b\x0c\x0e-\x1f]|&#(?:x0*(?:1?[0-9a-fA-F])|0*(?:[12]?[0-9]|3[01]));"
"""Matches control characters, which XML 1.0 forbids but servers send anyway when a key contains them."""
_BUSY = "the store is busy or down: try later, or lower -j"
_EXPIRED = "the credentials have expired: renew them"
_NO_BUCKET = "no such bucket or container: check its name and the endpoint"
_WRONG_KEYS = "the credentials are wrong: see where they come from with mrcore doctor URL"
_ARCHIVED = "the object is archived: restore it first"
WRONG_REGION = "the bucket is in another region: set AWS_REGION, or --store PREFIX,region=NAME"
_REMEDIES = {
    **dict.fromkeys(("NoSuchBucket", "ContainerNotFound", "InvalidBucketName"), _NO_BUCKET),
    **dict.fromkeys(("PermanentRedirect", "AuthorizationHeaderMalformed", "InvalidRegion"), WRONG_REGION),
    **dict.fromkeys(("InvalidObjectState", "BlobArchived"), _ARCHIVED),
    **dict.fromkeys(("XMinioStorageFull", "QuotaExceeded"), "the store is full: free some space there"),
    "BlobBeingRehydrated": "the object is archived, and is being restored: try again when that is done",
    "RequestTimeTooSkewed": "this machine's clock is wrong: set it",
    "UserProjectMissing": "the bucket bills its readers: name a project in the header x-goog-user-project",
    "BlobUsesCustomerSpecifiedEncryption": "the object is encrypted with a customer-provided key: set encryption_key",
}
_EXPIRED_CODES = ("ExpiredToken", "TokenRefreshRequired", "RequestExpired")
_WRONG_KEY_CODES = (
    "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "InvalidTokenId", "AuthenticationFailed",
)  # fmt: skip
# Retryable codes whose status is otherwise final: 400, 403, 409, or 200 for an error after the response began.
_TRANSIENT_CODES = (
    "RequestTimeout", "RequestTimeoutException", "PriorRequestNotComplete", "IncompleteBody", "BadDigest",
    "XAmzContentSHA256Mismatch", "ConditionalRequestConflict", "OperationAborted", "InternalError", "SlowDown",
    "ServiceUnavailable", "Throttling", "ThrottlingException", "RequestThrottled", "RequestLimitExceeded",
    "KMS.ThrottlingException",
)  # fmt: skip
_FINAL_SERVER_ERRORS = (501, 505, 507)  # not implemented, another version of HTTP, and no space


class NoRangesError(OSError):
    """The server has answered a request for a range with the whole object, or refused the range."""

    def __init__(self) -> None:
        super().__init__(
            "the server does not send the requested byte range: download the object with the store's own tool"
        )


class NoSuchKeyError(FileNotFoundError):
    """An S3 server has taken the request's path for the key of an object, and has no such object."""


class ExpiredCredentialsError(PermissionError):
    """Temporary credentials have expired. Like an outage, this is not a fault of the job."""


class RefusalError(OSError):
    """A non-retryable error response that has no specific remedy."""

    def __init__(self, status: int, answer: str) -> None:
        super().__init__(f"{answer}: the store refused the request: check the URL, the endpoint and the options")
        self.status = status
        self.answer = answer


def error_code(body: str) -> str:
    """Returns the code in the XML of an error; empty if it has none."""
    code = error_field(body, "Code")
    return code if re.fullmatch(r"[\w.]{1,60}", code) else ""


def error_field(body: str, name: str) -> str:
    """Returns the text of an element in the XML of an error, on one line; empty if there is none.

    The XML may be truncated or embedded in a library's message, so everything before a syntax error is used.
    """
    from xml.etree import ElementTree

    if root := re.search(r"<([\w.-]+:)?(Error|Code)", body):  # starting here skips any entity declarations
        parser: Any = ElementTree.XMLPullParser()
        parser.feed(re.sub(CONTROL_CHARACTER, " ", body[root.start() :]))
        with contextlib.suppress(ElementTree.ParseError):
            for _, element in parser.read_events():
                if element.tag.rpartition("}")[2] == name:
                    return " ".join((element.text or "").split())
    return ""


def error_details(body: str, secrets: Iterable[str], request_id: str = "") -> str:
    """Returns the message and the request ID in the XML of an error, as printable text.

    Args:
        secrets: the keys, header values and queries to redact. A server may echo them or parts of them, with or without
            percent-encoding.
    """
    from urllib.parse import quote, unquote

    words = [word for secret in secrets for word in (secret, *re.split(r"[\s,;&=]", secret))]
    forms = {form for word in words for form in (word, unquote(word), quote(word), quote(word, safe=""))}
    message = f"{error_field(body, 'Message')} {error_field(body, 'Details')}".strip()  # Google has both
    request_id = error_field(body, "RequestId") or request_id
    for form in sorted(forms, key=lambda form: (-len(form), form)):
        if len(form) >= _SECRET_CHARS_MIN:
            message = message.replace(form, "...")
            request_id = request_id.replace(form, "...")
    message = re.sub(_LIKELY_SECRET, "...", message)
    details = [f'"{shown(message[:MESSAGE_CHARS_MAX])}"'] if message not in ("", error_code(body)) else []
    if request_id:
        details.append(f"request ID {shown(request_id[:200])}")
    return ", ".join(details)


def error_for(status: int, code: str, retry_after_s: float = 0.0, details: str = "") -> OSError:
    """Returns the exception for an HTTP status and error code. ``details`` comes from :func:`error_details`."""
    answer = f"{status} {code}".strip() + (f" ({details})" if details else "")
    if code in _EXPIRED_CODES:
        return ExpiredCredentialsError(f"{answer}: {_EXPIRED}")
    if code in _WRONG_KEY_CODES:
        return PermissionError(f"{answer}: {_WRONG_KEYS}")
    if code in _REMEDIES:
        return OSError(f"{answer}: {_REMEDIES[code]}")
    if code in _TRANSIENT_CODES or status in (408, 429) or (status >= 500 and status not in _FINAL_SERVER_ERRORS):
        return TransientError(answer, _BUSY, retry_after_s=retry_after_s)
    if code.startswith("KMS."):
        return PermissionError(f"{answer}: the KMS key cannot be used: check that it is enabled, and its policy")
    if status in (401, 403) or code == "AccessDenied":
        return PermissionError(f"{answer}: access denied: check credentials and rights with mrcore doctor URL")
    if status == 301:
        return OSError(f"{answer}: {WRONG_REGION}")
    if status == 404:
        return (NoSuchKeyError if code == "NoSuchKey" else FileNotFoundError)(f"{answer}: not found: check the URL")
    if status == 412 or code == "BlobAlreadyExists":
        return FileExistsError("the object already exists: try again")
    if status == 416:
        return NoRangesError()
    return RefusalError(status, answer)


def no_answer(address: str, cause: str) -> TransientError:
    """Returns the error for a request that did not get a complete response.

    Args:
        cause: ``connection lost``, or why connecting failed: ``connection refused``, ``unknown host`` or ``timed out``.
    """
    problem = f"no answer from {address}: {cause}"
    return TransientError(problem, "check the endpoint and the network", is_unreachable=cause != "connection lost")
