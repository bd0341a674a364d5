"""Embeds real texts with all-MiniLM-L6-v2: the paragraphs in the documentation of SciPy, NumPy and NetworkX."""

import ast
import importlib.util
import os
import pathlib
import random

import huggingface_hub
import numpy
import onnxruntime
import tokenizers

MODEL = "Xenova/all-MiniLM-L6-v2"
PACKAGES = ["scipy", "numpy", "networkx", "pyarrow", "redis", "pyiceberg"]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "orion" / "embeddings"

# The documentation answers none of these.
OTHER_TOPICS = [
    question.format(subject)
    for question in ["Where can I buy {}?", "What is the history of {}?", "Why do children like {}?", "Is {} expensive?"]
    for subject in [
        "sourdough bread", "a trip to Lisbon", "ice hockey", "the violin", "green tea", "a wedding dress",
        "the Roman Empire", "a golden retriever", "skiing", "chocolate cake", "a mortgage", "jazz", "the desert",
        "a bicycle", "perfume", "football", "the opera", "tomato soup", "a sailing boat", "poetry", "gardening",
        "a winter coat", "the circus", "sushi", "a castle",
    ]
]


def paragraphs():
    found = set()
    for package in PACKAGES:
        for path in pathlib.Path(importlib.util.find_spec(package).origin).parent.rglob("*.py"):
            for node in ast.walk(ast.parse(path.read_bytes())):
                if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef):
                    found.update(" ".join(part.split()) for part in (ast.get_docstring(node) or "").split("\n\n"))
    texts = sorted(text for text in found if len(text) > 30 and ">>>" not in text)
    random.Random(1).shuffle(texts)
    return texts


def embed(texts):
    tokenizer = tokenizers.Tokenizer.from_file(huggingface_hub.hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.truncation = tokenizers.Truncation(max_length=48)
    tokenizer.padding = tokenizers.Padding()
    tokenizer = tokenizer.compile()
    model = onnxruntime.InferenceSession(huggingface_hub.hf_hub_download(MODEL, "onnx/model.onnx"))
    vectors = numpy.zeros((len(texts), 384), numpy.float32)
    # Texts of one length need no padding.
    order = sorted(range(len(texts)), key=lambda place: len(texts[place]))
    for start in range(0, len(order), 32):
        places = order[start : start + 32]
        encoded = tokenizer.encode_batch([texts[place] for place in places])
        ids = numpy.array([text.ids for text in encoded])
        mask = numpy.array([text.attention_mask for text in encoded])
        (tokens,) = model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": 0 * ids})
        vectors[places] = (tokens * mask[..., None]).sum(axis=1)
    return vectors / numpy.linalg.norm(vectors, axis=1, keepdims=True)


def load(count):
    """Returns so many rows, 100 questions from the same texts, and 100 on other topics."""
    path = CACHE / f"{count}.npy"
    if not path.exists():
        texts = paragraphs()[: count + 100]
        assert len(texts) == count + 100, f"the packages have only {len(texts)} paragraphs"
        CACHE.mkdir(parents=True, exist_ok=True)
        numpy.save(path, embed(texts + OTHER_TOPICS))
    vectors = numpy.load(path)
    return vectors[:count], vectors[count : count + 100], vectors[count + 100 :]
