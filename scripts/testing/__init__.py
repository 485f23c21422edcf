# SPDX-License-Identifier: Apache-2.0
"""scripts/test: stages.py says what each size runs, runner.py runs it, and report.py sums it up."""
