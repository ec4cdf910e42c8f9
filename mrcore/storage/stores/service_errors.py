"""Turns the status and the error code of an HTTP answer into an error with a remedy, for all stores over HTTP."""

from __future__ import annotations

import re

from mrcore.storage.stores.retries import TransientError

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
    "BlobUsesCustomerSpecifiedEncryption": "the object is encrypted with a key of its owner: set encryption_key",
}
_EXPIRED_CODES = ("ExpiredToken", "TokenRefreshRequired", "RequestExpired")
_WRONG_KEY_CODES = (
    "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "InvalidTokenId", "AuthenticationFailed",
)  # fmt: skip
# These come with a status that is otherwise final: 400, 403 or 409, or 200 for an answer that had begun.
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
        super().__init__("the server does not send the range that is asked for: copy the object with its tool")


class ExpiredCredentialsError(PermissionError):
    """Temporary credentials have run out. Like an outage, that says nothing against the job."""


class RefusalError(OSError):
    """A final answer for which there is no special remedy."""

    def __init__(self, status: int, code: str) -> None:
        answer = f"{status} {code}".strip()
        super().__init__(f"{answer}: the store refused the request: check the URL, the endpoint and the options")
        self.status = status


def error_code(body: str) -> str:
    """Returns the code in the XML of an error; empty if it has none."""
    match = re.search(r"<Code>([\w.]{1,60})</Code>", body)
    return match[1] if match else ""


def error_for(status: int, code: str, retry_after_s: float = 0.0) -> OSError:
    """Returns the error for an answer. It quotes nothing but the code, since a server may repeat a signature."""
    answer = f"{status} {code}".strip()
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
        return FileNotFoundError(f"{answer}: not found: check the URL")
    if status == 412 or code == "BlobAlreadyExists":
        return FileExistsError("it exists: try again")
    if status == 416:
        return NoRangesError()
    return RefusalError(status, code)


def no_answer(address: str, cause: str) -> TransientError:
    """Returns the error for a request that has got no whole answer.

    Args:
        cause: ``connection lost``, or why none was made: ``connection refused``, ``unknown host`` or ``timed out``.
    """
    what = f"no answer from {address}: {cause}"
    return TransientError(what, "check the endpoint and the network", is_unreachable=cause != "connection lost")
