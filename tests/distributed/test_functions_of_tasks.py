"""Functions of partitions, counters and chains of classes give on a cluster what they give in one process."""

import pytest

import mrcore as mr


@pytest.mark.slow
def test_a_chain_gives_the_same_on_a_cluster(cluster, tmp_path):
    (tmp_path / "in.txt").write_text("".join(f"user{number % 97} {number}\n" for number in range(400_000)))

    def parsed(lines):
        for line in lines:
            mr.context().counter(mr.context().input.file).add()
            user, time = line.split()
            yield (user, int(time)), 1

    class Latest(mr.MapReduce):
        grouping_fields = 1
        descending_fields = (1,)

        def map(self, pair, ctx):
            yield pair

        def reduce(self, user, values, ctx):
            yield next(values.items())[0]

    chain = mr.read_text(tmp_path / "in.txt").map_partitions(parsed).map_reduce(Latest).map_partitions(sorted)
    there = chain.run(executor=mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token"))
    assert there.elements == sorted((b"user%d" % (number % 97), number) for number in range(400_000 - 97, 400_000))
    assert there.counters[str(tmp_path / "in.txt")] == 400_000
