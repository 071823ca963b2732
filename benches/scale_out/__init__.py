"""The parts of projection.py."""
