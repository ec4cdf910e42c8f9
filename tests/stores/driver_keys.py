"""Gives a driver other keys than its workers, so that a proxy can tell who has sent a request."""

from tests.stores.servers import KEY_ID, SECRET

KEYS = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"


def temporary_keys(server):
    """Returns the variables with other keys for MinIO than its own, so that the proxy can tell who asks."""
    import botocore.config
    import botocore.session

    client = botocore.session.Session().create_client(
        "sts",
        "us-east-1",
        endpoint_url=server.endpoint,
        aws_access_key_id=KEY_ID,
        aws_secret_access_key=SECRET,
        config=botocore.config.Config(proxies={}),
    )
    found = client.assume_role(RoleArn="arn:aws:iam::000000000000:role/any", RoleSessionName="driver")["Credentials"]
    return dict(zip(KEYS, (found["AccessKeyId"], found["SecretAccessKey"], found["SessionToken"]), strict=True))


def by_worker(request):
    return f"Credential={KEY_ID}/" in request.headers["authorization"]
