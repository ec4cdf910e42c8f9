"""A spec travels as bytes and comes back equal, whatever its paths are."""

from each import each
from task_specs import map_spec, python_map_spec, python_reduce_spec, reduce_spec

from mrcore.engine.spec import Code, Elements, KeyExtraction, RunSource, Span, decode_spec, encode_spec

SPANS = (Span(b"\xfe", 0, 1 << 62, -1), Span(b"", 3, 4, 5, 6))
CODE = Code(b"code", 1, "", (b"\xff", b""), 1 << 60, 5)


@each(
    "spec",
    [
        map_spec(()),
        map_spec(
            SPANS, KeyExtraction("regex:\0é", True, 2, 5, True), 3, (b"", b"\0"), task=7, memory=1 << 50, index=True
        ),
        map_spec(SPANS, sketch=True),
        reduce_spec(),
        reduce_spec(9, 1 << 50, least=(1 << 63) - 1, top=1 << 40),
        reduce_spec(documents=b"\xff", counts=True),
        reduce_spec(number=True, is_result=True),
        python_map_spec(CODE, SPANS),
        python_map_spec(CODE, elements=(Elements(b"from", 2), Elements(b"\xff", 0, 3)), limit=0),
        python_map_spec(CODE, partitions=4),
        python_reduce_spec(CODE, "(si)", form="keyed lines"),
    ],
)
def test_a_spec_comes_back_equal(spec):
    assert decode_spec(encode_spec(spec)) == spec
    assert encode_spec(decode_spec(encode_spec(spec))) == encode_spec(spec)


def test_a_spec_exposes_its_spans_code_and_source():
    spec = python_map_spec(CODE, SPANS)
    assert (spec.spans, spec.code, map_spec(SPANS).code) == (SPANS, CODE, None)
    assert (reduce_spec().spans, reduce_spec().source) == ((), RunSource())
