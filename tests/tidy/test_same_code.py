"""The comparison of two versions of a file accepts rewording, and nothing else."""

import pytest
from same_code import COMPARISONS, CodeDiffersError

PYTHON = '''
def scale(rows, most):
    """Old words."""
    if most < 1:  # Old words.
        raise ValueError(f"Old words: {most}")
    return [one.size - most for one in rows["key"]]
'''
C = """
/* Old words. */
static int limit(int one, int most) { return most < 1 ? one : one - most; }
const char *scale(int rows) { return limit(rows, 9) ? "Old words" : "key"; }
"""
SOURCES = {".py": PYTHON, ".pyx": PYTHON.replace("def ", "cdef list "), ".c": C}


def compare(directory, suffix, replacements, renamed=()):
    text = SOURCES[suffix]
    paths = [directory / version / f"file{suffix}" for version in ("old", "new")]
    for path in paths:
        path.parent.mkdir(exist_ok=True)
    paths[0].write_text(text)
    for old, new in replacements.items():
        text = text.replace(old, new)
    paths[1].write_text(text)
    COMPARISONS[suffix](*paths, renamed)


@pytest.mark.parametrize("suffix", SOURCES)
@pytest.mark.parametrize("change", [{"< 1": "< 2"}, {"< 1": "<= 1"}, {"- size_max": "- row"}, {'"key"': '"name"'}])
def test_rewording_passes_and_a_further_change_of_code_does_not(tmp_path, suffix, change):
    rewording = {
        "Old words": "A new and considerably longer sentence",
        "one": "row",
        "most": "size_max",
        "limit": "clamp",
    }
    compare(tmp_path, suffix, rewording)
    with pytest.raises(CodeDiffersError):
        compare(tmp_path, suffix, rewording | change)


@pytest.mark.parametrize("suffix", [".py", ".c"])
def test_a_renamed_function_must_be_listed(tmp_path, suffix):
    compare(tmp_path, suffix, {"scale": "shrink"}, {("scale", "shrink")})
    with pytest.raises(CodeDiffersError, match="'scale' became 'shrink'"):
        compare(tmp_path, suffix, {"scale": "shrink"})
