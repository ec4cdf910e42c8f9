"""A kind of stage that writes each line of its input backward. ``test_new_kind.py`` copies it to mrcore/stages/toy."""
