"""Shows datasets in terminals and notebooks."""
