"""The queries of TPC-H in mrcore, in their second spelling."""

from queries.tpch_reuse.frames import questions_in

import mrcore

QUESTIONS = questions_in(mrcore)
SINGLE = tuple(QUESTIONS)  # the answers are sorted, so each is one file, as for the peers
