"""Which topics, registries and tables a submission may name. No job is started, so nothing connects."""

import pytest

from mrcore.cli.service.submitted_verbs import grammar
from mrcore.errors import UsageError
from mrcore.service.allowed import allowed_prefix
from mrcore.service.command_line import CommandLines
from mrcore.service.messages import Submission
from mrcore.service.refusal import Refusal
from mrcore.service.settings import Settings
from mrcore.service.stream_lines import StreamLines
from mrcore.service.stream_messages import NewStream
from mrcore.storage.outputs.output_owners import Submitter

ROOTS = (
    "kafka://a:9092,b/clicks", "kafka://open:1/", "registry+https://registry:8081/", "https://files/pub", "s3://b/team",
    "postgres://app@db/shop?sslmode=verify-full", "postgresql://app@db:5433/crm/sales.totals",
)  # fmt: skip
TOPIC = "kafka://a:9092/clicks"
SHOP = "postgresql://app@db/shop"
WHO = Submitter("ann", False)


@pytest.fixture(scope="module")
def settings(tmp_path_factory):
    return Settings(grammar(), (str(tmp_path_factory.mktemp("data")), *map(allowed_prefix, ROOTS)), 1 << 30)


@pytest.fixture(params=["job", "stream"])
def words_of(request, settings):
    def of_job(inputs=(TOPIC,), output="kafka://open:1/out", **options):
        return CommandLines(settings, None).of(Submission("convert", list(inputs), output, options), WHO)[0]

    def of_stream(inputs=(TOPIC,), output="kafka://open:1/out", **options):
        new = NewStream("s3://b/team/state", "convert", list(inputs), output, options)
        lines = StreamLines(settings, None)
        return lines.of_stream(new, lines.state_of(new), WHO)

    return of_job if request.param == "job" else of_stream


def test_a_job_gets_only_what_the_operator_has_written(words_of):
    words = words_of(["KAFKA://B,a/clicks"], "postgresql://DB:5432/shop", table="t", registry="https://registry:8081")
    assert "kafka://b:9092,a:9092/clicks" in words and "--registry=https://registry:8081" in words
    assert "--output=postgresql://app@db/shop?sslmode=verify-full" in words
    assert "--output=postgresql://app@db:5433/crm" in words_of(output="postgresql://db:5433/crm", table="sales.totals")


@pytest.mark.parametrize(
    "submission",
    [
        *[
            {place: [url] if place == "inputs" else url}
            for place in ("inputs", "output")
            for url in (
                "kafka://a:9092/clicks2",
                "kafka://a:9093/clicks",
                "kafka://a,other/clicks",
                "kafka://a,open:1/clicks",
                "kafka://a.other/clicks",
                "kafka://open:1/__consumer_offsets",
            )
        ],
        *[
            {"output": url, "table": "t"}
            for url in (
                "postgresql://app@other/shop",
                "postgresql://app@db,other/shop",
                "postgresql://admin@db/shop",
                "postgresql://app@db/shop2",
                "postgresql://app@db:1/shop",
                "postgresql:///shop",
                "postgresql://app@db",
                "postgresql://app@db%2Cother/shop",
                "postgresql://app@db:5433/crm",
                *[
                    f"{SHOP}?{query}"
                    for query in (
                        "host=other",
                        "hostaddr=192.0.2.1",
                        "service=x",
                        "passfile=/x",
                        "options=-csearch_path%3Dx",
                        "dbname=crm",
                        "sslmode=disable",
                        "sslmode=verify-full&port=1",
                    )
                ],
            )
        ],
        *[{"output": SHOP, "table": table} for table in ("mrcore_cursors", "x.mrcore_cursors", "pg_catalog.pg_authid")],
        {"output": "postgresql://app@db:5433/crm", "table": "totals"},
        *[
            {"registry": url}
            for url in ("http://registry:8081", "https://registry:8082", "https://registry:8081/x", "https://files/pub")
        ],
        {"inputs": ["https://registry:8081/subjects"]},
    ],
    ids=str,
)
def test_other_servers_are_not_allowed(words_of, submission):
    with pytest.raises(Refusal) as caught:
        words_of(**submission)
    is_stream_of_url = "cannot be a URL" in caught.value.problem.detail
    assert caught.value.problem.status == (400 if is_stream_of_url else 403)


@pytest.mark.parametrize(
    ("submission", "said"),
    [
        ({"kafka-config": "/etc/passwd"}, "mrcore serve --kafka-config"),
        ({"kafka_config": "x"}, "--kafka-config"),
        ({"schema": TOPIC}, "can only be an input or the output"),
        ({"inputs": [SHOP]}, "can only be an output"),
        ({"output": SHOP}, "the option 'table'"),
        ({"output": SHOP, "table": ["a", "b"]}, "a string"),
        ({"registry": "https://registry:8081,https://other"}, "invalid schema registry URL"),
        ({"inputs": ["kafka://hidden@a/clicks"]}, "takes no user"),
        ({"output": "kafka://a/clicks?x=hidden"}, "settings"),
        ({"output": "postgresql://app:hid/den@db/shop", "table": "t"}, "password"),
        ({"registry": "https://u:hidden@registry:8081"}, "password"),
        ({"format": "avro"}, "the option 'registry'"),
        ({"partitions": "x"}, "invalid --partitions"),
        ({"create": True}, "--create applies only"),
    ],
    ids=str,
)
def test_invalid_submissions_are_refused_without_their_secrets(words_of, submission, said):
    with pytest.raises(Refusal, match=said) as caught:
        words_of(**submission)
    assert caught.value.problem.status == 400 and "hid" not in caught.value.problem.detail


def test_a_key_file_of_the_service_cannot_be_named(words_of):
    with pytest.raises(Refusal):
        words_of(output=f"{SHOP}?sslkey=/x", table="t")


def test_a_stream_commits_only_to_groups_with_the_prefix_and_keeps_its_state_under_a_root(settings):
    lines = StreamLines(settings, None)

    def words_of(state, group):
        new = NewStream(state, "convert", [TOPIC], "kafka://open:1/out", {"group": group})
        return lines.of_stream(new, lines.state_of(new), WHO)

    assert {"--state=s3://b/team/s/", "--group=mrcore.a"} < set(words_of("s3a://b/team/s", "mrcore.a"))
    for state, group in [("s3://b/team/s", "billing"), ("s3://b/team/s", "mrcore-1"), ("s3://b/s", "mrcore.a")]:
        with pytest.raises(Refusal, match="not allowed"):
            words_of(state, group)


@pytest.mark.parametrize("name", ["PGHOSTADDR", "PGSERVICE", "MRCORE_KAFKA_CONFIG"])
def test_a_job_cannot_set_the_variables_of_clients(settings, name):
    lines = CommandLines(settings._replace(jobs_dir="/"), None)
    lines.job_file = lambda job: "/job.py"
    with pytest.raises(Refusal, match=f"the variable {name} could change"):
        lines.of(Submission(file="job.py", env={name: "x"}), WHO)


@pytest.mark.parametrize(
    "given", ["kafka://", "kafka://a/x*", "postgresql://db", "postgresql://db/*", "registry+x://a"]
)
def test_the_operator_allows_no_pattern(given):
    with pytest.raises(UsageError):
        allowed_prefix(given)
