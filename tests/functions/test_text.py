"""Random texts in Orion and in sqlean, or in another reference where sqlean has none."""

import base64

import pytest
import sqlean

LETTERS = "abcdeXYZ éÉñÑøØłŁçÇäÄßæŒžŽőάΆσΣйЙжЖḉỆ한字'-_1"
ASCII = "abcdehwABCptsk"


@pytest.fixture
def compare(db):
    sqlean.extensions.enable("crypto", "fuzzy", "text")
    theirs = sqlean.connect(":memory:")

    def compare(rows, expressions):
        """An expression that differs between the two is a pair, with Orion's first."""
        for execute in (db.script, theirs.executescript):
            execute("DROP TABLE IF EXISTS t; CREATE TABLE t (a, b)")
        db.insert("t", rows)
        theirs.executemany("INSERT INTO t VALUES (?, ?)", rows)
        found = []
        for expression in expressions:
            pair = expression if isinstance(expression, tuple) else (expression, expression)
            query, reference = (f"SELECT {it} FROM t ORDER BY rowid" for it in pair)
            for row, (a,), (b,) in zip(rows, db.rows(query), theirs.execute(reference), strict=True):
                if a != (pytest.approx(b, abs=1e-12) if isinstance(b, float) else b):
                    found.append((expression, row, a, b))
                    break
        assert found == []

    return compare


def texts(rng, letters, most=12):
    return ["".join(rng.choices(letters, k=rng.randint(0, most))) for _ in range(1000)]


def test_case(compare, rng):
    rows = [(it, rng.choice([it.swapcase(), it.upper(), it[::-1]])) for it in texts(rng, LETTERS)]
    compare(rows, ["text_lower(a)", "text_casefold(a)", "a = b COLLATE text_nocase"])
    # sqlean has a capital for ß, and it does not take Hangul for letters.
    compare([row for row in rows if not set("ß한") & set(row[0])], ["text_upper(a)", "text_title(a)"])
    compare(list(zip(texts(rng, "aÉé%%_", 5), texts(rng, "aAéÉ", 5), strict=True)), ["text_like(a, b)"])


def test_unaccent(db, both, rng):
    _, postgres = both
    postgres.execute("CREATE EXTENSION unaccent")
    db.script("CREATE TABLE t (a)")
    samples = texts(rng, LETTERS)
    db.insert("t", [(it,) for it in samples])
    # PostgreSQL spells ß as ss, and leaves the breve on й.
    query = "SELECT translate(unaccent(a), 'йЙ', 'иИ') FROM unnest(%s::text[]) AS a"
    ours = db.rows("SELECT replace(unaccent(a), 'ß', 'ss') FROM t ORDER BY rowid")
    assert ours == postgres.execute(query, [samples]).fetchall()


def test_fuzzy_matching(compare, rng):
    names = "fuzzy_leven fuzzy_damlev fuzzy_osadist levenshtein dlevenshtein"
    # sqlean rewards a fourth character of a common prefix too.
    has_long_prefix = "length(a) >= 4 AND substr(a, 1, 4) = substr(b, 1, 4)"
    similarity = f"iif({has_long_prefix}, (jaro_winkler(a, b) - 0.4) / 0.6 * 0.7 + 0.3, jaro_winkler(a, b))"
    for letters in [LETTERS, ASCII, "abc"]:
        rows = list(zip(texts(rng, letters), texts(rng, letters), strict=True))
        compare(rows, [f"{name}(a, b)" for name in names.split()])
        compare(rows, [("fuzzy_hamming(a, b)", "coalesce(fuzzy_hamming(a, b), -1)")])
        compare(rows, [("fuzzy_jarowin(a, b)", similarity), ("jaro_winkler(a, b)", similarity)])
        if letters.isascii():
            compare(rows, ["fuzzy_soundex(a)"])


def test_hashes_and_encodings(compare, rng):
    rows = [(it, rng.randbytes(rng.randint(1, 20))) for it in texts(rng, LETTERS + "~%/+.")]
    hashes = ["md5", "sha1", "sha256", "crypto_sha384", "crypto_sha512", "crypto_blake3"]
    encoded = [f"encode({it}, '{form}')" for form in ["hex", "base32", "base64", "base85", "url"] for it in "ab"]
    decoded = [f"hex(decode({call}, {call.split(', ')[1]})" for call in encoded]
    compare(rows, [f"{name}({it})" for name in hashes for it in "ab"] + encoded + decoded)


def test_zero_bytes_survive_each_encoding(db):
    for data in [bytes(9), b"ab\0\0\0\0\0\0", b"\xff" * 4 + bytes(4)]:
        assert db.rows("SELECT encode(?, 'base85')", data) == [(base64.a85encode(data).decode(),)]
        for form in ["hex", "base32", "base64", "base85", "url"]:
            assert db.rows("SELECT decode(encode(?1, ?2), ?2)", data, form) == [(data,)]
