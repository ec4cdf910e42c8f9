"""The loops around users' functions: they call them, and encode, combine and write what they return."""
