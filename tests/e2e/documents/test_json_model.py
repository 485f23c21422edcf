# SPDX-License-Identifier: Apache-2.0
"""Seeded documents, paths and edits, compared with a model that works on trees and parses no path."""

import copy
import json
import operator
import random

from gateway import Error, GatewayCase

NAMES = ["a", "b", "c", 'q"]', "é\\", "\n"]
SCALARS = [None, True, False, 0, 1, -2, 7, 2**53 + 1, 0.5, 1.0, -3.25, "", "a", "b,]}", '"', "\\", "\t", "é😀"]
ORDERS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}


def draw_value(rng, depth):
    kind = rng.random()
    if depth == 0 or kind < 0.25:
        return rng.choice(SCALARS)
    if kind < 0.6:
        return [draw_value(rng, depth - 1) for _ in range(rng.randrange(6))]
    return {name: draw_value(rng, depth - 1) for name in rng.sample(NAMES, rng.randrange(6))}


def compact(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()


def loose(rng, value):
    return json.dumps(value, ensure_ascii=rng.random() < 0.5, indent=rng.choice([None, 1]))


def kind_of(value):
    return float if type(value) is int else type(value)


def equal(a, b):
    if kind_of(a) != kind_of(b):
        return False
    if isinstance(a, list | dict):
        return len(a) == len(b) and all(key in keys(b) and equal(a[key], b[key]) for key in keys(a))
    return a == b


def ordered(sign, a, b):
    if kind_of(a) != kind_of(b) or a is None or isinstance(a, list | dict):
        return "=" in sign and equal(a, b)
    return ORDERS[sign](a, b)


def keys(value):
    if isinstance(value, list):
        return list(range(len(value)))
    return list(value) if isinstance(value, dict) else []


def at(root, place):
    for key in place:
        root = root[key]
    return root


def descendants(root, place):
    return [place, *(p for key in keys(at(root, place)) for p in descendants(root, (*place, key)))]


# Each of these draws a text, and the function that it stands for.

def draw_operand(rng):
    if rng.random() < 0.35:
        literal = rng.choice(SCALARS)
        return json.dumps(literal), lambda root, place: [literal]
    text, find = draw_steps(rng, rng.randrange(3), False)
    if rng.random() < 0.2:
        return "$" + text, lambda root, place: [at(root, p) for p in find(root, ())]
    return "@" + text, lambda root, place: [at(root, p) for p in find(root, place)]


def draw_condition(rng, depth):
    form = rng.choice(["exists", "==", "!=", *ORDERS, *(["!", "&&", "||"] * 2 if depth else [])])
    draw = (lambda: draw_condition(rng, depth - 1)) if form in ("!", "&&", "||") else lambda: draw_operand(rng)
    (left, f), (right, g) = draw(), draw()
    if form in ("exists", "!"):
        return (left, lambda *w: bool(f(*w))) if form == "exists" else (f"!({left})", lambda *w: not f(*w))
    if form in ("&&", "||"):
        return f"(({left}) {form} ({right}))", lambda *w: (all if form == "&&" else any)([f(*w), g(*w)])
    if form in ORDERS:
        return f"{left}{form}{right}", lambda *w: any(ordered(form, a, b) for a in f(*w) for b in g(*w))
    return f"{left} {form} {right}", lambda *w: any(equal(a, b) for a in f(*w) for b in g(*w)) == (form == "==")


def draw_selector(rng, may_filter):
    form = rng.choice(["name", "name", "index", "slice", "*", *["?"] * 2 * may_filter])
    name, index = rng.choice(NAMES), rng.randrange(-4, 4)
    ends = [rng.choice([None, rng.randrange(-6, 6)]), rng.choice([None, rng.randrange(-6, 6)]), rng.choice([None, 1, 2])]

    def indexes(root, place):
        return keys(value) if isinstance(value := at(root, place), list) else []

    if form == "name":
        return json.dumps(name), lambda root, place: [key for key in keys(at(root, place)) if key == name]
    if form == "index":
        return str(index), lambda *w: [i for i in indexes(*w) if index in (i, i - len(indexes(*w)))]
    if form == "slice":
        return ":".join("" if n is None else str(n) for n in ends), lambda *w: indexes(*w)[slice(*ends)]
    text, holds = ("*", lambda *_: True) if form == "*" else draw_condition(rng, 2)
    return ("*" if form == "*" else f"?({text})",
            lambda root, place: [key for key in keys(at(root, place)) if holds(root, (*place, key))])


def draw_steps(rng, n, may_filter=True):
    steps = [(rng.random() < 0.3, [draw_selector(rng, may_filter) for _ in range(rng.choice([1, 1, 1, 2, 3]))])
             for _ in range(n)]

    def spell(descends, selectors):
        text = ",".join(text for text, _ in selectors)
        if text in ('"a"', '"b"', "*"):
            return "." * (1 + descends) + text.strip('"')
        return f"{'..' * descends}[{text}]"

    def find(root, start):
        places = [start]
        for descends, selectors in steps:
            places = [p for place in places for p in (descendants(root, place) if descends else [place])]
            places = [(*place, key) for place in places for _, select in selectors for key in select(root, place)]
        return places

    return "".join(spell(*step) for step in steps), find


def merged(target, patch):
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


GONE = object()


def rewritten(value, places, change, is_inner_first, place=()):
    """Changes each place once. Unless `is_inner_first`, a place within a changed one does not count."""
    if place in places and not is_inner_first:
        return change(value)
    items = [(key, new) for key in keys(value)
             if (new := rewritten(value[key], places, change, is_inner_first, (*place, key))) is not GONE]
    if isinstance(value, list | dict):
        value = dict(items) if isinstance(value, dict) else [new for _, new in items]
    return change(value) if place in places else value


def draw_edit(rng):
    """The command, its arguments behind the path, the types that it changes, the change, and its reply for one match."""
    value, first, last = draw_value(rng, 2), rng.randrange(-4, 5), rng.randrange(-4, 5)

    def nearest(index, array):
        return max(0, len(array) + index) if index < 0 else min(index, len(array) - 1)

    def trimmed(array):
        return array[nearest(first, array):nearest(last, array) + 1] if first < len(array) else []

    def popped(array):
        return [element for i, element in enumerate(array) if i != nearest(first, array)]

    every = (type(None), bool, float, str, list, dict)
    return rng.choice([
        ("SET", [loose(rng, value), "XX"], every, lambda _: value, None),
        ("MERGE", [loose(rng, value)], every, lambda old: merged(old, value), None),
        ("DEL", [], every, lambda _: GONE, None),
        ("CLEAR", [], (float, list, dict), lambda old: old and (0 if kind_of(old) is float else type(old)()), None),
        ("TOGGLE", [], (bool,), operator.not_, lambda old: int(not old)),
        ("NUMINCRBY", [first], (float,), lambda old: old + first, None),
        ("STRAPPEND", [loose(rng, "é\n")], (str,), lambda old: old + "é\n", lambda old: len(old.encode()) + 3),
        ("ARRAPPEND", [loose(rng, value), 1], (list,), lambda old: [*old, value, 1], lambda old: len(old) + 2),
        ("ARRINSERT", [0, loose(rng, value)], (list,), lambda old: [value, *old], lambda old: len(old) + 1),
        ("ARRPOP", [first], (list,), popped, lambda old: compact(old[nearest(first, old)]) if old else None),
        ("ARRTRIM", [first, last], (list,), trimmed, lambda old: len(trimmed(old)))])


class Model(GatewayCase):
    def check_edit(self, rng, document, path, places):
        name, arguments, kinds, change, answer = draw_edit(rng)
        if name == "MERGE" and not places:  # It would add a member.
            return document
        changed = {place for place in places if kind_of(at(document, place)) in kinds}
        reply, said = self.redis("JSON." + name, "k", path, *arguments), f"{name} {path} {arguments} on {compact(document)}"
        self.assertNotIsInstance(reply, Error, said)
        if answer is not None:
            self.assertEqual(reply, [answer(at(document, p)) if p in changed else None for p in places], said)
        if name == "DEL":
            self.assertEqual(reply, sum(not any(p[:n] in changed for n in range(len(p))) for p in changed), said)
        expected = rewritten(copy.deepcopy(document), changed, change, name.startswith("ARR"))
        is_gone = name == "DEL" and changed and not expected
        self.assertEqual(self.redis("JSON.GET", "k"), None if is_gone else compact(expected), said)
        return None if is_gone else expected

    def test_paths_and_edits_agree_with_the_model(self):
        with_matches = 0
        for seed in range(500):
            rng = random.Random(seed)
            document = draw_value(rng, 4)
            self.assertEqual(self.redis("JSON.SET", "k", "$", loose(rng, document)), "OK")
            for _ in range(4):
                text, find = draw_steps(rng, rng.choice([1, 1, 2, 3]))
                places = find(document, ())
                with_matches += bool(places)
                self.assertEqual(self.redis("JSON.GET", "k", "$" + text), compact([at(document, p) for p in places]),
                                 f"seed {seed}: ${text} on {compact(document)}")
                if (document := self.check_edit(rng, document, "$" + text, places)) is None:
                    break
        self.assertGreater(with_matches, 400)
