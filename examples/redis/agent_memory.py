#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An agent's memory: it stores texts with embeddings, recalls those of one user, and forgets."""

import json
import os
import struct
import zlib

import redis  # type: ignore

DIMENSIONS = 256
PREFIX = os.environ.get("TENANT", "") + "memory:"
INDEX = PREFIX + "index"

host, port = os.environ.get("GATEWAY", "127.0.0.1:6379").rsplit(":", 1)
store = redis.Redis(host, int(port), socket_timeout=40, decode_responses=True,
                    username=os.environ.get("GATEWAY_USER"), password=os.environ.get("GATEWAY_PASSWORD"))


def embed(text: str) -> list[float]:
    """Counts words. Call your embedding model here instead."""
    vector = [0.0] * DIMENSIONS
    for word in text.lower().split():
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    return vector


def create_index() -> None:
    try:
        store.execute_command(
            "FT.CREATE", INDEX, "ON", "JSON", "PREFIX", 1, PREFIX, "SCHEMA",
            "$.user", "AS", "user", "TAG", "CASESENSITIVE", "$.text", "AS", "text", "TEXT",
            "$.embedding", "AS", "embedding", "VECTOR", "FLAT", 6,
            "TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", "COSINE")
    except redis.ResponseError as error:
        if "already exists" not in str(error):
            raise


def remember(user: str, name: str, text: str) -> str:
    key = f"{PREFIX}{user}:{name}"
    store.execute_command("JSON.SET", key, "$", json.dumps({"user": user, "text": text, "embedding": embed(text)}))
    return key


def recall(user: str, question: str, count: int = 1) -> list[str]:
    reply = store.execute_command(
        "FT.SEARCH", INDEX, "(@user:{$user})=>[KNN $count @embedding $vector AS distance]",
        "PARAMS", 6, "user", user, "count", count, "vector", struct.pack(f"<{DIMENSIONS}f", *embed(question)),
        "SORTBY", "distance", "RETURN", 1, "text", "LIMIT", 0, count, "DIALECT", 2)
    return [text for _, text in reply[2::2]]


create_index()
tea = remember("ada", "tea", "Ada likes to drink green tea")
remember("ada", "work", "Ada works on the analytical engine")
remember("bob", "coffee", "Bob likes to drink coffee")
print(recall("ada", "what do I like to drink"))
store.delete(tea)
print(recall("ada", "what do I like to drink"))
