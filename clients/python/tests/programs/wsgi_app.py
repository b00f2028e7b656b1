"""A WSGI app that takes a lock at import, before gunicorn forks."""

import os

import holdfast

locks = holdfast.Client(timeout=60)
masters_lock = locks.lock(os.environ["LOCK"]).acquire()


def application(environ, start_response):
    with locks.lock(f"{masters_lock.name}/request", wait=None):
        start_response("200 OK", [])
        return [masters_lock.loss_reason.encode()]
