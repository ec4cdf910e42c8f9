"""The commands for text: ``wordcount``, ``top``, ``ngrams``, ``distinct``, ``index`` and ``sort``."""
