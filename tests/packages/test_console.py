# SPDX-License-Identifier: Apache-2.0
"""The page of avocado console in a browser. It leaves screenshots beside the release."""

import json
import re
import signal
import time

from browser import chromium
from cluster import HANG_S, OK, Case, Cluster, run
from firmware import emergency_policy
from gateway import Gateway
from released import RELEASE
from shared_keys import Load
from watching import console

MARKUP = "<img src=x onerror=alert(1)>"

# Lets the page get its console's state with the changes of window.edit.
EDIT_STATE = """((real) => window.fetch = async (...request) => {
    const state = await (await real(...request)).json();
    return Response.json(await window.edit(state) ?? state);
})(window.fetch.bind(window))"""


class Console(Case):
    def test_the_page_shows_trouble_and_its_own_age(self):
        def shows(selector, *texts, meanwhile=lambda: True):
            self.eventually(f"{selector} shows {texts}", lambda: meanwhile() and all(text in page.text(selector) for text in texts))

        def is_hidden(name):
            return page.value(f"document.getElementById('{name}').hidden")

        with (chromium() as page, Cluster("--host-memory", "8M", "--workers", 1, nodes=1) as c, Gateway(c) as stops,
              Gateway(c) as hangs, Gateway(c) as serves, console(c) as url):
            page.call("/url", url=url)
            shows("#gateways", *(f":{g.port}" for g in (stops, hangs, serves)))
            shows("#keys", "--keys")
            self.assertEqual(page.value("[...document.querySelectorAll('[tabindex]')].map((e) => e.role + Boolean(e.ariaLabel))"),
                             ["regiontrue"] * 6)
            stops.stop()
            serves.kill()
            serves.start()
            hangs.process.send_signal(signal.SIGSTOP)
            try:
                self.assertTrue(is_hidden("age"))
                page.value("document.getElementById('pause').click()")
                shows("#age", "Paused")
                first = page.text("#age")
                self.eventually("the age grows", lambda: page.text("#age") != first)
                page.value("document.getElementById('pause').click()")
                shows("#state", "GATEWAY SILENT")
                shows("#causes", f":{hangs.port} ")
                self.eventually("its report has expired", lambda: page.text("#gateways").count("client owner") == 1)
                shows("#gateways", f":{hangs.port}", "silent for", "1, last")
                self.assertNotIn(f":{stops.port}", page.text("main"))
                (RELEASE.parent / "console-silent.png").write_bytes(page.screenshot())
            finally:
                hangs.process.send_signal(signal.SIGCONT)
            shows("#state", "healthy")
            self.assertTrue(is_hidden("age"))
            with serves.connect() as redis:
                keys = iter(range(10 ** 6))
                self.eventually("refused writes show", lambda: [redis("SET", next(keys), "v" * 200_000) for _ in range(10)] and
                                "Failed/s" in page.text("#figures") and
                                page.value("document.querySelector('#figures div:nth-child(3)').className") == "warning")
            page.value(f"(window.edit = () => new Promise(() => {{}}), {EDIT_STATE})")
            shows("#age", "Out of date")
            self.assertEqual([e for e in page.call("/se/log", type="browser") if e["level"] == "SEVERE"], [])

    def test_the_page_shows_each_state_of_protection(self):
        """Only the first is real. test_vtpm.py and test_collateral.py reach others with mock hardware."""
        def shows_only(title):
            self.eventually(title, lambda: page.value(
                "[...document.querySelectorAll('#alarms b')].map((b) => b.innerText).filter((t) => t.includes('PROTECT'))") == [title])

        with chromium() as page, Cluster(nodes=1) as c, console(c) as url:
            page.call("/url", url=url)
            shows_only("SOFTWARE, NOT PROTECTED")
            page.value(f"(window.edit = () => null, {EDIT_STATE})")
            for title in "DEBUG MODE, NOT PROTECTED", "NOT PROTECTED", "PROTECTION UNKNOWN", "PROTECTED":
                alarms = [] if title == "PROTECTED" else [{"name": title, "severity": "notice", "text": MARKUP, "nodes": [1]}]
                changes = {"alarms": alarms, "protected": not alarms, "protection": MARKUP}
                page.value(f"void (window.edit = (state) => Object.assign(state, {json.dumps(changes)}))")
                shows_only(title)
                self.assertIn(f"{title}: {MARKUP}", page.text("#alarms"))

    def test_the_page_shows_the_redis_side_and_text_as_text(self):
        def shows(selector, *texts):
            load.until(f"{selector} shows {texts}", lambda: all(text in page.text(selector) for text in texts))

        key = MARKUP + "x" * 200
        with chromium() as page, Cluster() as c, Gateway(c) as one, Gateway(c) as two, console(c, "--keys") as url:
            with one.connect() as redis:
                redis("CONFIG", "SET", "slowlog-log-slower-than", 0)
                redis("RPUSH", key, "private-value")
                redis("SET", "", "private-value")
                redis.pipeline("SELECT 7", "MULTI", "INCR n", "INCR n", "DEL n", "EXEC")
                redis("CONFIG", "SET", "slowlog-log-slower-than", -1)
            page.call("/url", url=url)
            with Load(self, [one.connect, two.connect], lambda redis, name: (redis("LPUSH", key, name), redis("RPOP", key))) as load:
                shows("#gateways", f":{one.port}", f":{two.port}", "executor")
                shows("#commands", "LPUSH", "RPOP", "CONFIG SET")
                shows("#users", "default\t6")
                shows("#slowlog", "RPUSH", MARKUP, "cut short", "empty key", time.strftime("%Y-"))
                self.eventually("the MULTI and its database", lambda: re.search(r"EXEC of INCR ×2, DEL\s7\s", page.text("#slowlog")))
                shows("#keys", MARKUP, "cut short")
                shows("#forwarding", f":{one.port}", f":{two.port}", MARKUP)
                shows("#redis-rate", "commands")
                self.assertNotIn("private-value", page.text("main"))
                self.assertEqual(page.value("document.querySelectorAll('main img').length"), 0)
                for width in 1280, 1000, 360:
                    page.emulate(width, 900, "light")
                    self.eventually("nothing is wider than the screen",
                                    lambda: page.value("document.documentElement.scrollWidth") <= width)
            self.assertEqual([e for e in page.call("/se/log", type="browser") if e["level"] == "SEVERE"], [])

    def test_the_page_shows_the_cluster_and_text_as_text(self):
        def shows(selector, text, meanwhile=lambda: True):
            self.eventually(f"{selector} shows {text}", lambda: meanwhile() and text in page.text(selector), HANG_S)

        with chromium() as page, Cluster() as c:
            (c.dir / "next.yaml").write_text(emergency_policy(c, MARKUP.replace('"', '\\"')))
            self.expect(run("avocado", "policy", "set", c.dir / "next.yaml", "--dir", c.dir), OK)
            with console(c, "--keys") as url:
                page.call("/url", url=url)
                shows("#state", "healthy")
                shows("#audit", MARKUP)
                shows("#keys", MARKUP, lambda: c.avocado("put", MARKUP + "x" * 200, "v"))
                self.assertEqual(page.value("document.querySelectorAll('main img').length"), 0)
                colours = set()
                for width, scheme in (1280, "light"), (360, "dark"):
                    page.emulate(width, 900, scheme)
                    self.eventually("nothing is wider than the screen",
                                    lambda: page.value("document.documentElement.scrollWidth") <= width)
                    colours.add(page.value("getComputedStyle(document.body).backgroundColor"))
                    (RELEASE.parent / f"console-{scheme}.png").write_bytes(page.screenshot())
                self.assertEqual(len(colours), 2)
                c.kill(3)
                shows("#state", "degraded")
                shows("#causes", "NO ANSWER (node 3)")
                shows("#nodes", "lost")
                shows("#facts", "none is scheduled")
                self.assertIn("L", page.value("document.querySelector('#throughput path').getAttribute('d')"))
                # The page's policy forbids other origins, so a request to one would be an error here.
                self.assertEqual([e for e in page.call("/se/log", type="browser") if e["level"] == "SEVERE"], [])
                c.kill(2)
                shows("#state", "keys are not served")
                shows("#figures", "0%")
                shows("#nodes", "no majority")
                self.assertEqual(page.value("getComputedStyle(document.getElementById('verdict')).backgroundColor"),
                                 "rgb(163, 21, 21)")
                page.call("/url", url=url + "0")
                shows("#trouble", "whole address")
            shows("#trouble", "out of date")
