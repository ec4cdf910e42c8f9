"""Object stores and distributed file systems: inputs and outputs by URL (``docs/internals/design/stores.md``)."""
