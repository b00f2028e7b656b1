"""The client's logic, without I/O: responses and the time come in, requests and results go out.

Each module imports only earlier ones: tasks, values, wire, lease, target, calls, queries, events, crash_wait, attempt,
hold.
"""
