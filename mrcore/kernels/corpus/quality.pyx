"""Checks batches of documents against limits on their text statistics (``csrc/corpus/mr_quality.h``)."""
from libc.stdint cimport int32_t, int64_t, uint8_t, uint32_t

from mrcore.kernels.base cimport _c
from mrcore.kernels.base.cpu cimport dispatch


cdef extern from "corpus/mr_quality.h" nogil:
    enum:
        MR_QUALITY_PADDING
    ctypedef int mr_quality_statistic
    ctypedef struct mr_quality_rule:
        mr_quality_statistic statistic
        double least
        double most
    ctypedef struct mr_quality_line_rules:
        uint32_t max_word_length
        uint32_t punctuation
        uint32_t min_words
        uint32_t javascript
        uint32_t policy
    ctypedef struct mr_quality_stop_word:
        pass
    ctypedef struct mr_quality:
        mr_quality_rule *rules
        size_t rule_count
        mr_quality_line_rules lines
        int punctuation
        mr_quality_stop_word *stop_words
        size_t stop_slots
    ctypedef struct mr_quality_batch:
        const uint8_t *data
        const int64_t *offsets
        size_t count
        int32_t *failed
        double *values
        double *statistics
        int64_t *new_offsets
        int rewritten
    void mr_quality_add_stop_word(mr_quality *quality, const uint8_t *word, size_t size)
    _c.mr_status mr_quality_judge(mr_quality *quality, const _c.mr_dispatch *cpu, mr_quality_batch *batch,
                                  uint8_t *scratch, size_t *room)

STATISTICS = (  # in the order of mr_quality_statistic
    "characters", "repeated_paragraphs", "repeated_paragraph_chars", "repeated_lines", "repeated_line_chars",
    *[f"top_{n}gram" for n in range(2, 5)], *[f"repeated_{n}grams" for n in range(5, 11)],
    "words", "word_length", "hashes", "ellipses", "bullet_lines", "ellipsis_lines", "alphabetic_words", "stop_words",
    "lorem_ipsum", "curly_brackets", "sentences", "punctuated_lines", "short_lines", "repeated_kept_chars",
    "breaks_per_word",
)


cdef void *address(bytearray memory):
    """Returns a pointer to the contents of ``memory``, or NULL if it is None."""
    return NULL if memory is None else <char *>memory


cdef class QualityJudge:
    """Applies quality rules to documents, one batch at a time.

    Args:
        rules: a ``(statistic, minimum, maximum)`` tuple for each rule, in the order of ``STATISTICS``.
        line_rules: the fields of ``mr_quality_line_rules`` by name.
        stop_words: the stop words, encoded as UTF-8.
        punctuation: whether each punctuation symbol counts as a separate word.
        scratch: a function that returns aligned memory of at least the given size, valid until its next call.
    """

    cdef mr_quality quality
    cdef bytearray rules, stop_words
    cdef bint rewrites
    cdef object scratch

    def __init__(self, rules, line_rules, stop_words, bint punctuation, scratch):
        self.rules = bytearray(len(rules) * sizeof(mr_quality_rule))
        cdef mr_quality_rule *table = <mr_quality_rule *>address(self.rules)
        cdef size_t i
        for i, (name, minimum, maximum) in enumerate(rules):
            table[i] = mr_quality_rule(STATISTICS.index(name), minimum, maximum)
            if i and table[i].statistic < table[i - 1].statistic:
                raise ValueError(
                    f"the rule for {name} is out of order: rules must follow the order of STATISTICS"
                )
        self.quality.rules = table
        self.quality.rule_count = len(rules)
        self.quality.lines = line_rules
        self.quality.punctuation = punctuation
        self.rewrites = any(line_rules.values())
        self.scratch = scratch
        self.quality.stop_slots = 4 * len(stop_words) + 512  # sparse, so other words rarely hit a used slot
        self.stop_words = bytearray(self.quality.stop_slots * sizeof(mr_quality_stop_word))
        self.quality.stop_words = <mr_quality_stop_word *>address(self.stop_words)
        for word in stop_words:
            padded = word + bytes(MR_QUALITY_PADDING)
            mr_quality_add_stop_word(&self.quality, padded, len(word))

    def judge(self, const uint8_t[::1] data not None, const int64_t[::1] offsets not None, bint statistics):
        """Applies the rules to the texts in ``data``, where text i spans ``offsets[i]`` to ``offsets[i + 1]``.

        Returns:
            The fields of :class:`mrcore.corpus.quality_rules.Judged`: for each text, the index of the rule that it
            failed (negative if none) and the value measured; all statistics, if ``statistics`` is set; and the new
            texts with their offsets, if a line rule changed any.

        Raises:
            ValueError: the offsets do not fit the data and its padding, or the scratch memory is too small or
                misaligned.
        """
        cdef Py_ssize_t count = offsets.shape[0] - 1
        if count < 0 or offsets[0] < 0 or not offsets[0] <= offsets[count] <= data.shape[0] - MR_QUALITY_PADDING:
            raise ValueError(f"the texts and {MR_QUALITY_PADDING} bytes of padding must lie within the data")
        failed = bytearray(4 * count)
        values = bytearray(8 * count)
        table = bytearray(8 * count * self.quality.rule_count) if statistics else None
        new_offsets = bytearray(8 * (count + 1)) if self.rewrites else None
        cdef mr_quality_batch batch = mr_quality_batch(
            &data[0], &offsets[0], count, <int32_t *>address(failed), <double *>address(values),
            <double *>address(table), <int64_t *>address(new_offsets), 0,
        )
        memory = self.run(&batch)
        return (
            memoryview(failed).cast("i"),
            memoryview(values).cast("d"),
            memoryview(table).cast("d") if statistics else None,
            (memory[:batch.new_offsets[count] + MR_QUALITY_PADDING], memoryview(new_offsets).cast("q"))
            if batch.rewritten else None,
        )

    cdef run(self, mr_quality_batch *batch):
        """Runs the kernel, growing the scratch memory until it is large enough, and returns that memory."""
        cdef const _c.mr_dispatch *cpu = dispatch()
        cdef uint8_t[::1] view
        cdef uint8_t *start
        cdef size_t capacity = 0
        cdef _c.mr_status status = mr_quality_judge(&self.quality, cpu, batch, NULL, &capacity)
        while status == _c.MR_NEED_ROOM:
            # Drop the references to the old memory, so that its owner can unmap it.
            view = None
            memory = None
            memory = self.scratch(capacity)
            view = memory
            if <size_t>view.shape[0] < capacity or <size_t>&view[0] % 8:
                raise ValueError(f"the scratch memory must be aligned and have {capacity} bytes")
            start = &view[0]
            capacity = view.shape[0]
            with nogil:
                status = mr_quality_judge(&self.quality, cpu, batch, start, &capacity)
        if status != _c.MR_OK:
            raise ValueError("the offsets must ascend, by at most 1 GiB at a time")
        return memory
