"""The error of an operation that Python computes, such as a strict conversion, for a value that it does not take."""


class RefusedValue(OverflowError):
    """The fault is the data's, and the text says all. As with an overflow, a job may be allowed to skip the row."""
