"""Random texts in Orion and in sqlean."""

import base64

import pytest
import sqlean
from rapidfuzz.distance import OSA

LETTERS = "abcdeXYZ éÉñÑøØłŁçÇäÄßæŒžŽőάΆσΣйЙжЖḉỆ한字'-_1"
ASCII = "abcdehwABCptsk"


@pytest.fixture
def compare(db):
    sqlean.extensions.enable("crypto", "fuzzy", "text", "unicode")
    theirs = sqlean.connect(":memory:")

    def compare(rows, expressions):
        for execute in (db.script, theirs.executescript):
            execute("DROP TABLE IF EXISTS t; CREATE TABLE t (a, b)")
        db.insert("t", rows)
        theirs.executemany("INSERT INTO t VALUES (?, ?)", rows)
        found = []
        for expression in expressions:
            query = f"SELECT {expression} FROM t ORDER BY rowid"
            for row, (a,), (b,) in zip(rows, db.rows(query), theirs.execute(query), strict=True):
                if a != (pytest.approx(b, abs=1e-12) if isinstance(b, float) else b):
                    found.append((expression, row, a, b))
                    break
        assert found == []

    return compare


def texts(rng, letters, most=12):
    return ["".join(rng.choices(letters, k=rng.randint(0, most))) for _ in range(1000)]


def test_case_and_accents(compare, db, rng):
    rows = [(it, rng.choice([it.swapcase(), it.upper(), it[::-1]])) for it in texts(rng, LETTERS)]
    compare(rows, ["text_lower(a)", "text_casefold(a)", "unaccent(a)", "a = b COLLATE text_nocase"])
    # sqlean writes past the end of its buffer if a capital has more bytes than its small letter, and it does not
    # take Hangul for letters.
    compare([row for row in rows if not set("ß한") & set(row[0])], ["text_upper(a)", "text_title(a)"])
    compare(list(zip(texts(rng, "aÉé%%_", 5), texts(rng, "aAéÉ", 5), strict=True)), [])
    # The reference is SQLite's LIKE, because sqlean finds no match for '%b%' in 'b'.
    assert db.rows("SELECT * FROM t WHERE text_like(a, b) != (text_lower(b) LIKE text_lower(a))") == []


def test_fuzzy_matching(compare, db, rng):
    names = "fuzzy_leven fuzzy_damlev fuzzy_hamming levenshtein dlevenshtein"
    for letters in [ASCII, "abc"]:
        rows = list(zip(texts(rng, letters), texts(rng, letters), strict=True))
        compare(rows, [f"{name}(a, b)" for name in names.split()] + ["fuzzy_soundex(a)"])
        # The reference is RapidFuzz, because sqlean miscounts some swaps.
        assert db.rows("SELECT fuzzy_osadist(a, b) FROM t ORDER BY rowid") == [(OSA.distance(*it),) for it in rows]
        # sqlean's similarity is wrong if the first text is the longer one, or has fewer than three characters.
        ordered = [sorted(row, key=len) for row in rows if min(map(len, row)) > 2]
        compare(ordered, ["fuzzy_jarowin(a, b)", "jaro_winkler(a, b)"])


def test_hashes_and_encodings(compare, rng):
    # sqlean's base85 and url lose zero bytes.
    rows = [(it, rng.randbytes(rng.randint(1, 20)).replace(b"\0", b"0")) for it in texts(rng, LETTERS + "~%/+.")]
    hashes = ["md5", "sha1", "sha256", "crypto_sha384", "crypto_sha512", "crypto_blake3"]
    encoded = [f"encode({it}, '{form}')" for form in ["hex", "base32", "base64", "base85", "url"] for it in "ab"]
    decoded = [f"hex(decode({call}, {call.split(', ')[1]})" for call in encoded]
    compare(rows, [f"{name}({it})" for name in hashes for it in "ab"] + encoded + decoded)


def test_zero_bytes_survive_each_encoding(db):
    for data in [bytes(9), b"ab\0\0\0\0\0\0", b"\xff" * 4 + bytes(4)]:
        assert db.rows("SELECT encode(?, 'base85')", data) == [(base64.a85encode(data).decode(),)]
        for form in ["hex", "base32", "base64", "base85", "url"]:
            assert db.rows("SELECT decode(encode(?1, ?2), ?2)", data, form) == [(data,)]
