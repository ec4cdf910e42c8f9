"""The limits at which a row group of a written table ends. A driver reads them without importing the writers."""

GROUP_ROWS = 1 << 17  # the maximum number of rows in an output row group
GROUP_BYTES = 32 << 20  # approximate size limit of a row group, which stays in memory until it is complete
STEP_ROWS = 1 << 10  # a row group that reaches its size limit ends at a multiple of this many rows
