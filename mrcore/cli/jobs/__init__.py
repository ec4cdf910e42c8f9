"""The commands ``run``, ``jobs``, ``bench`` and ``trace``, and the code that runs the job of any command."""
