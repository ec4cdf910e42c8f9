"""The reducer of a streaming word count, as tutorials write it."""

import sys

current = None
total = 0
for line in sys.stdin:
    word, count = line.split("\t", 1)
    if word != current:
        if current is not None:
            print(f"{current}\t{total}")
        current = word
        total = 0
    total += int(count)
if current is not None:
    print(f"{current}\t{total}")
