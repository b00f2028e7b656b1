"""Everything that touches the system: clock, environment, files, sockets and the client's thread.

Each module imports only earlier ones: clock, threads, log, credentials, pem, x509, tls, settings, resolver,
connection, transport, engine, runtime.
"""
