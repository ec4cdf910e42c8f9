"""The state of a stream in an object store, with which another machine can take over."""
