# SPDX-License-Identifier: Apache-2.0
"""A job for Celery and RQ with their default settings. As a program it adds jobs until the file `enough` exists."""

import os
import sys
import time

URL = os.environ["REDIS_URL"]


def note(name, number):
    with open(name, "a") as file:
        file.write(f"{number}\n")


if os.environ["LIBRARY"] == "celery":
    import celery

    app = celery.Celery("stock_jobs", broker=URL)
    add = app.task(name="note")(note).delay
else:
    import functools

    import redis
    import rq

    add = functools.partial(rq.Queue(connection=redis.Redis.from_url(URL)).enqueue, "stock_jobs.note")

if __name__ == "__main__":
    for number in range(sys.maxsize):
        if os.path.exists("enough"):
            break
        add("done", number)
        note("added", number)
        time.sleep(0.2)
