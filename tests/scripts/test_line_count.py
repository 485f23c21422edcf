# SPDX-License-Identifier: Apache-2.0
"""The limits on lines count code, but no assertions, includes or include guards."""

import sys
import tempfile
import types
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "scripts"))

import check_layers  # noqa: E402
import check_trust  # noqa: E402
import tree  # noqa: E402

ASSERTIONS = """    CHECK(a);
    /* The reason
     * for the next one. */
    CHECK(f(a, ')') &&
          g("(;")); /* and a remark */
    _Static_assert(sizeof(struct { int a; }) == 4,
                   "why");
"""


class Limits(unittest.TestCase):
    def write(self, text):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "common").mkdir()
        (root / "common/a.h").write_text(f"// {check_layers.SPDX}\n\n{text}")
        return root

    def program_lines(self, text):
        build = types.SimpleNamespace(root=self.write(text), sources=lambda _: ["common/a.h"])
        return check_trust.own_lines(build, "program").total()

    def findings(self, text):
        root = self.write(text)
        return list(check_layers.check_file(check_layers.Layers(tree.policy(ROOT)), root, root / "common/a.h"))

    def test_a_program_counts_no_assertions_includes_or_guards(self):
        text = f'#ifndef A_H\n#define A_H\n#include <a.h>\n#include "b.h"\n\nint a;\n{ASSERTIONS}#endif /* A_H */\n'
        self.assertEqual(self.program_lines(text), 1)

    def test_what_only_resembles_them_counts(self):
        for text in ("CHECK(a); b();\n", "b(); CHECK(a);\n", "CHECK_ALL(a);\n", "#define CHECK(a) b(a);\n",
                     'a =\n"CHECK(a);"\n"/*";\nb = "*/";\n', "#ifndef A\n#define A 1\n#endif\n", "#ifdef A\nint a;\n#endif\n"):
            with self.subTest(text):
                self.assertEqual(self.program_lines(text), text.count("\n"))

    def test_only_code_takes_a_file_over_its_limit(self):
        full = "#include <stdint.h>\n" + "int a;\n" * 598 + ASSERTIONS
        self.assertEqual(self.findings(full), [])
        self.assertRegex("".join(self.findings(full + "int b;\n")), "601 lines.*at most 600")

    def test_only_code_takes_a_function_over_its_limit(self):
        full = "void f(void)\n{\n" + "    if (a) {\n        b();\n    }\n" * 23 + ASSERTIONS
        self.assertEqual(self.findings(2 * (full + "}\n")), [])
        self.assertRegex("".join(self.findings(full + "    c();\n}\n")), "a.h:4: .*71 lines.*at most 70")


if __name__ == "__main__":
    unittest.main()
