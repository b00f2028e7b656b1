"""The public classes. They hand operations to the engine and wait for them, by blocking or with `await`.

Each module imports only earlier ones: waiting, place, claim, nesting, open_claims, abandoned, transactions, guard,
options, request, factory, watch, sync_guards, async_guards, decoratable, jobs, base_client, async_client, client.
"""
