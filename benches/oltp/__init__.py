"""The parts of tpcc.py, and the servers that it shares with sysbench.py and mixed.py."""
