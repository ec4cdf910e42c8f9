"""The driver's side of a cluster: submits the steps of a job, and collects their output."""
