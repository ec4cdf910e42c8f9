"""Diagnostic and convenience commands, which do not process the user's data.

- ``doctor``, with its checks in ``doctor_folder``, ``doctor_cluster``, ``doctor_store`` and ``doctor_server``.
- ``inspect`` and ``inspect_journal``: verify files that mrcore wrote.
- ``completion``, which uses ``command_tree`` and ``completion_scripts``.
- ``demo`` with ``sample_files``; ``simulate``; and ``help_verb``.
"""
