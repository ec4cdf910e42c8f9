"""The groups of keys, and their partitions against the ``xxhash`` package."""

from __future__ import annotations

import pickle

import pytest
import xxhash
from each import each

from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.codec import encode_key
from mrcore.kernels.python.key_groups import GroupPartitioner, group_of


@each("size", [0, 1, 15, 16, 17, 128, 129, 240, 241, 5000])
def test_a_key_is_in_the_partition_of_its_group(size):
    key = ("x" * size, size, None)
    for fields, group in ((1, key[0]), (2, key[:2]), (3, key)):
        assert group_of(key, fields) == group
        partitioner = pickle.loads(pickle.dumps(GroupPartitioner(fields)))
        assert partitioner(key, 1000) == xxhash.xxh3_64_intdigest(encode_key(group)[0]) % 1000
        assert GroupPartitioner(fields, lambda *arguments: arguments)(key, 7) == (group, 7)


@each("key", ["ab", ["a", "b"], ("a",), None])
def test_a_key_with_too_few_fields_is_refused(key):
    with pytest.raises(YieldError, match="needs tuples of 2 or more fields"):
        GroupPartitioner(2)(key, 1)
