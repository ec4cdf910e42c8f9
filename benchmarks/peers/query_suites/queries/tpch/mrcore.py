"""The queries of TPC-H in mrcore."""

from queries.tpch.frames import questions_in

import mrcore

QUESTIONS = questions_in(mrcore)
SINGLE = tuple(QUESTIONS)  # the answers are sorted, so each is one file, as for the peers
