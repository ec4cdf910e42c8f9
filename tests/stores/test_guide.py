"""The guide to object stores, as it is printed."""

from tests.docs.test_pages import How, Reader, blocks


def test_the_guide_leads_from_credentials_to_output(minio, tmp_path):
    server = minio.fresh()
    reader = Reader(tmp_path)
    printed = ""
    reader.env |= server.env
    credentials, *others = blocks("docs/guides/stores.md")
    assert all(f"{name}=" in credentials.text for name in server.env.keys() - {"AWS_EC2_METADATA_DISABLED"})
    assert len(others) == 5
    for block in others:
        here = block._replace(text=block.text.replace("s3://bucket", server.url))
        printed = reader.do(here, How(block.language or "printed"), printed)
