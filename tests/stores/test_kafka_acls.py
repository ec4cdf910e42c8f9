"""A missing ACL is named as that, and never waited out as an outage."""

import pytest
from log_source import Collected

import mrcore as mr
from mrcore.connectors.kafka.checks import check_brokers
from mrcore.connectors.kafka.clients import Brokers
from tests.distributed.small_cluster import wait_for

pytestmark = pytest.mark.stores

OF_A_SINK = ["TOPIC READ", "TOPIC WRITE", "GROUP READ", "TRANSACTIONAL_ID WRITE"]


@pytest.fixture
def topic(kafka):
    topic = kafka.new_topic()
    kafka.send(topic, [{"n": 1}])
    return topic


@pytest.fixture
def allowing(kafka, topic):
    """Returns a function that gives a user only some permissions, and returns the settings of its clients."""
    from confluent_kafka.admin import AclBinding, AclBindingFilter

    def allow(permissions):
        admin = kafka.admin()
        of_user = AclBindingFilter("ANY", None, "ANY", "User:limited", None, "ANY", "ANY")
        admin.delete_acls([of_user])[of_user].result(60)
        wait_for(lambda: not admin.describe_acls(of_user).result(60))
        for kind, operation in map(str.split, permissions):
            name = topic if kind == "TOPIC" else "mrcore-"
            binding = AclBinding(kind, name, "PREFIXED", "User:limited", "*", operation, "ALLOW")
            admin.create_acls([binding])[binding].result(60)
        wait_for(lambda: len(admin.describe_acls(of_user).result(60)) == len(permissions))
        return kafka.secure_config | {"sasl.username": "limited"}

    return allow


def doctor_says(kafka, topic, config):
    return "\n".join([finding.text for finding in check_brokers(Brokers(kafka.secure_brokers, config), topic)])


def copy_to(kafka, topic, config, folder):
    (folder / "rows.csv").write_text("n\n2\n")
    rows = mr.read_csv(folder / "rows.csv", follow=True)
    sink = rows.write_kafka(kafka.secure_brokers, topic, config=config, run=False)
    mr.submit([sink], state=folder / "state", skip_bad=10).drain()


@pytest.mark.parametrize("permissions", [[], ["TOPIC DESCRIBE"]])
def test_a_reader_without_topic_access_gets_an_error_that_names_the_acl(kafka, topic, allowing, tmp_path, permissions):
    config = allowing(permissions)
    missing = "an ACL is missing: grant this user Read on the topic"
    for schema in (None, "n int"):
        with pytest.raises(mr.AuthenticationError, match=missing):
            mr.read_kafka(kafka.secure_brokers, topic, schema=schema, config=config).collect()
    rows = mr.read_kafka(kafka.secure_brokers, topic, schema="n int", config=config, follow=True)
    with pytest.raises(mr.AuthenticationError, match=missing):
        Collected().start(rows, tmp_path / "state").wait(60)
    assert missing in doctor_says(kafka, topic, config)
    with pytest.raises(mr.AuthenticationError, match=r"an ACL is missing.*Write"):  # with Describe, the cluster refuses
        mr.from_items([{"n": 1}]).write_kafka(kafka.secure_brokers, topic, config=config)


def test_a_reader_needs_no_group(kafka, topic, allowing, tmp_path, capfd):
    config = allowing(["TOPIC READ"])
    got = Collected()
    rows = mr.read_kafka(kafka.secure_brokers, topic, schema="n int", config=config, follow=True, group="lag")
    got.start(rows, tmp_path / "state").drain()
    assert got.rows == [{"n": 1}]
    assert "an ACL is missing: grant this user Read on the group" in capfd.readouterr().err


def test_the_doctor_needs_only_the_permissions_of_a_sink(kafka, topic, allowing):
    assert "streams can write exactly once" in doctor_says(kafka, topic, allowing(OF_A_SINK))


@pytest.mark.parametrize("lacking", OF_A_SINK)
def test_a_sink_names_each_permission_and_continues_with_it(kafka, topic, allowing, tmp_path, lacking):
    config = allowing([permission for permission in OF_A_SINK if permission != lacking])
    kind, operation = lacking.lower().split()
    resource = f"on the {kind.removesuffix('_id')}"
    with pytest.raises(mr.AuthenticationError, match=f"an ACL is missing: grant .*{resource}"):
        copy_to(kafka, topic, config, tmp_path)
    assert f"{operation.title()} {resource}" in doctor_says(kafka, topic, config)
    copy_to(kafka, topic, allowing(OF_A_SINK), tmp_path)
    assert kafka.rows(topic) == [{"n": 1}, {"n": 2}]
