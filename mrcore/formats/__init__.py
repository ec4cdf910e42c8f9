"""Input and output of user data: one package for each format, and those for what all formats need.

Start with ``registry``, the table of formats, and ``row_form``, which describes how a file holds its rows.
``typed_text`` must not move: the pickles in outputs name it, so its name is part of their bytes.
"""
