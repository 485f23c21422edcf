# SPDX-License-Identifier: Apache-2.0
"""Runs real job queues against Avocado and Redis on loopback, and counts the jobs that are lost."""
