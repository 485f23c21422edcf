# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium, driven by the WebDriver protocol. It reaches only loopback."""

import base64
import contextlib
import http.client
import json
import os
import shutil
import subprocess
import unittest

from watching import free_ports, running

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", *["--no-sandbox"] * (os.geteuid() == 0)]


class Browser:
    def __init__(self, port):
        self.port, self.session = port, "/session"
        wishes = {"goog:chromeOptions": {"binary": shutil.which("chromium"), "args": FLAGS},
                  "goog:loggingPrefs": {"browser": "ALL"}}
        self.session += "/" + self.call("", capabilities={"alwaysMatch": wishes})["sessionId"]

    def call(self, path, method="POST", **body):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=180)) as c:
            c.request(method, self.session + path, json.dumps(body) if method == "POST" else None)
            answer = c.getresponse()
            value = json.load(answer)["value"]
        assert answer.status == 200, value
        return value

    def value(self, expression):
        return self.call("/execute/sync", script=f"return {expression}", args=[])

    def text(self, selector):
        return self.value(f"document.querySelector('{selector}').innerText")

    def emulate(self, width, height, scheme):
        self.call("/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride",
                  params={"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})
        self.call("/goog/cdp/execute", cmd="Emulation.setEmulatedMedia",
                  params={"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def screenshot(self):
        return base64.b64decode(self.call("/screenshot", "GET"))


@contextlib.contextmanager
def chromium():
    if not shutil.which("chromium") or not shutil.which("chromedriver"):
        raise unittest.SkipTest("chromium and chromium-driver are not installed")
    port = free_ports(1)
    with running("chromedriver", f"--port={port}", stdout=subprocess.PIPE) as driver:
        assert any(b"started successfully" in line for line in driver.stdout)
        browser = Browser(port)
        try:
            yield browser
        finally:
            browser.call("", "DELETE")
