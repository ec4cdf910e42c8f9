"""A program that runs pages of a released manual on one interpreter, and writes a line of JSON for each page.

Its arguments are the interpreter, and a folder with the documentation and the tests of a release. The pages are named
on standard input; without any it lists them. The release's own tests/docs/test_pages.py knows how each block is run,
and which ones need servers, so this program must not import the tests of the checkout.
"""

import importlib
import json
import re
import shutil
import sys
import tempfile
from pathlib import Path

DURATION = re.compile(r"\b\d+(?:\.\d+)? ?(?:ms|s)\b")


def answer_for(test_pages, page, folder):
    """Returns what each block of a page prints, by its line. A block that fails does not end the page."""
    outputs = []

    class RecordingReader(test_pages.Reader):
        def run(self, *command, status=0):
            outputs.append(super().run(*command, status=status))
            return outputs[-1]

    reader = RecordingReader(folder)
    del reader.env["PYTHONPATH"]  # which names the mrcore of this process
    if page.startswith("docs/examples"):
        shutil.copy(test_pages.EXAMPLES / "wordcount.py", reader.here)
    answer = {}
    for block in test_pages.blocks(page):
        how = test_pages.how_of(page, block)
        if how.action == "printed" or test_pages.is_of_others(block):
            continue
        outputs.clear()
        try:
            reader.do(block, how, "")
        except AssertionError as error:
            outputs.append(f"FAILED: {str(error)[-600:]}")
        answer[f"line {block.line}"] = DURATION.sub("TIME", "".join(outputs).replace(str(folder), "FOLDER"))
    return answer


def main(python, tree):
    sys.path[:0] = [tree, f"{tree}/tests/support", f"{tree}/tests/sharing"]  # its name in earlier releases
    test_pages = importlib.import_module("tests.docs.test_pages")
    sys.executable = python  # with which the reader starts every block
    pages = sys.stdin.read().splitlines()
    if not pages:
        print(json.dumps(list(test_pages.PAGES)))
    for page in pages:
        with tempfile.TemporaryDirectory() as folder:
            print(json.dumps(answer_for(test_pages, page, Path(folder))), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
