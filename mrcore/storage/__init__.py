"""Files on disk: mapped input, run files, journals and atomic commit."""
