"""The public classes. They hand operations to the engine and wait for them, by blocking or with `await`.

Each module imports only earlier ones: waiting, guard, request, watch, sync_guards, async_guards, jobs, async_client,
client.
"""
