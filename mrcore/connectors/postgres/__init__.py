"""PostgreSQL as a sink: one transaction per epoch, with a cursor in the table ``mrcore_cursors``."""
