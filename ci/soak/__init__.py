"""Runs all workloads together on a cluster under faults, and restores it from its archive. Start it with ci/soak/run."""
