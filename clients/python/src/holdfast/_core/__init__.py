"""Every decision of the client, without IO: answers and the time come in, requests and results go out.

Each module imports only earlier ones: tasks, values, wire, lease, target, calls, queries, events, attempt, hold.
"""
