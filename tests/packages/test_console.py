# SPDX-License-Identifier: Apache-2.0
"""The page of avocado console in a browser. It leaves screenshots beside the release."""

from browser import chromium
from cluster import HANG_S, OK, Case, Cluster, run
from firmware import emergency_policy
from gateway import Gateway
from released import RELEASE
from shared_keys import Load
from watching import console

MARKUP = "<img src=x onerror=alert(1)>"


class Console(Case):
    def test_the_page_shows_the_redis_side_and_text_as_text(self):
        def shows(selector, *texts):
            load.until(f"{selector} shows {texts}", lambda: all(text in page.text(selector) for text in texts))

        key = MARKUP + "x" * 200
        with chromium() as page, Cluster() as c, Gateway(c) as one, Gateway(c) as two, console(c, "--keys") as url:
            with one.connect() as redis:
                redis("CONFIG", "SET", "slowlog-log-slower-than", 0)
                redis("RPUSH", key, "private-value")
                redis("CONFIG", "SET", "slowlog-log-slower-than", -1)
            page.call("/url", url=url)
            with Load(self, [one.connect, two.connect], lambda redis, name: (redis("LPUSH", key, name), redis("RPOP", key))) as load:
                shows("#gateways", f":{one.port}", f":{two.port}", "executor")
                shows("#commands", "LPUSH", "RPOP", "CONFIG SET")
                shows("#users", "default\t6")
                shows("#slowlog", "RPUSH", MARKUP)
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
                self.assertEqual(page.value("getComputedStyle(document.getElementById('verdict')).backgroundColor"),
                                 "rgb(163, 21, 21)")
                page.call("/url", url=url + "0")
                shows("#trouble", "whole address")
            shows("#trouble", "out of date")
