#!/usr/bin/env python3
"""An S3 bucket in memory that lists a folder quickly among millions of objects. It checks no signature.

As a program, it is an S3 server for `orion bench suite --s3-server`.
"""

import asyncio
import collections
import email.utils
import itertools
import pathlib
import re
import sys
import tempfile
import time
import urllib.parse


async def read_message(reader):
    """Returns the words of an HTTP message's first line, its headers and its body."""
    line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")[:-2]
    headers = {name.lower(): value for name, _, value in (field.partition(": ") for field in fields)}
    body = await reader.readexactly(int(headers.get("content-length", 0)))
    while "transfer-encoding" in headers:
        size = int(await reader.readline(), 16)
        body += (await reader.readexactly(size + 2))[:size]
        if not size:
            break
    return line.split(), headers, body


def error(status, code):
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


class Bucket:
    def __init__(self):
        self.objects, self.children = {}, collections.defaultdict(set)
        self.uploads = collections.defaultdict(dict)
        self.tags, self.delay, self.server = itertools.count(), 0, None

    async def start(self, credentials):
        """Writes keys into the folder `credentials`, and returns the configuration of the store."""
        for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]:
            pathlib.Path(credentials, name).write_text("test")
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", 0, backlog=1024)
        endpoint = f"http://127.0.0.1:{self.server.sockets[0].getsockname()[1]}"
        options = {"path_style": True, "allow_http": True, "region": "us-east-1", "credentials_dir": credentials}
        return {"url": "s3://bucket", "endpoint": endpoint, **options}

    async def serve(self, reader, writer):
        try:
            while True:
                (method, target, _), headers, body = await read_message(reader)
                if self.delay:
                    await asyncio.sleep(self.delay)
                path, _, query = target.partition("?")
                key, query = urllib.parse.unquote(path[len("/bucket/") :]), dict(urllib.parse.parse_qsl(query, True))
                status, headers, body = self.answer(method, key, query, headers, body)
                fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
                head = f"HTTP/1.1 {status} -\r\n{fields}content-length: {len(body)}\r\n\r\n".encode()
                writer.write(head if method == "HEAD" else head + body)
        except (EOFError, OSError, asyncio.CancelledError):
            writer.close()

    def answer(self, method, key, query, headers, body):
        if "list-type" in query:
            entries = self.entries(query.get("prefix", ""), query.get("start-after", ""), "delimiter" in query)
            return 200, {}, f"<ListBucketResult>{''.join(entries)}</ListBucketResult>".encode()
        if "delete" in query:
            keys = re.findall("<Key>(.*?)</Key>", body.decode())
            deleted = "".join(f"<Deleted><Key>{self.delete(it)}</Key></Deleted>" for it in keys)
            return 200, {}, f"<DeleteResult>{deleted}</DeleteResult>".encode()
        if "uploads" in query or "uploadId" in query:
            return self.upload(method, key, query, body)
        if query:
            return error(501, "NotImplemented")
        if method == "DELETE":
            self.delete(key)
            return 204, {}, b""
        content, tag, written = self.objects.get(key, (None, None, 0))
        if method == "PUT":
            if ("if-none-match" in headers and tag) or headers.get("if-match", tag) != tag:
                return error(412, "PreconditionFailed")
            return 200, {"etag": self.put(key, body)}, b""
        if not tag:
            return error(404, "NoSuchKey")
        fields = {"etag": tag, "last-modified": email.utils.formatdate(written, usegmt=True)}
        if headers.get("if-none-match") == tag:
            return 304, fields, b""
        if "range" not in headers:
            return 200, fields, content
        first, last = headers["range"].removeprefix("bytes=").split("-")
        part = range(len(content))[slice(int(first), int(last or len(content)) + 1) if first else slice(-int(last), None)]
        fields["content-range"] = f"bytes {part.start}-{part.stop - 1}/{len(content)}"
        return 206, fields, content[part.start : part.stop]

    def upload(self, method, key, query, body):
        """A step of an upload in parts."""
        number = query.get("uploadId") or str(next(self.tags))
        if "uploads" in query:
            return 200, {}, f"<InitiateMultipartUploadResult><UploadId>{number}</UploadId></InitiateMultipartUploadResult>".encode()
        if method == "PUT":
            self.uploads[number][int(query["partNumber"])] = body
            return 200, {"etag": f'"{next(self.tags)}"'}, b""
        parts = self.uploads.pop(number, {})
        if method == "DELETE":
            return 204, {}, b""
        tag = self.put(key, b"".join(part for _, part in sorted(parts.items())))
        return 200, {}, f"<CompleteMultipartUploadResult><ETag>{tag}</ETag></CompleteMultipartUploadResult>".encode()

    def put(self, key, content):
        tag = f'"{next(self.tags)}"'
        self.objects[key] = content, tag, time.time()
        while key:
            parent = key[: key.rfind("/", 0, -1) + 1]
            self.children[parent].add(key)
            key = parent
        return tag

    def delete(self, key):
        self.objects.pop(key, None)
        child = key
        while child and not self.children.get(child):
            parent = child[: child.rfind("/", 0, -1) + 1]
            self.children[parent].discard(child)
            child = parent
        return key

    def entries(self, prefix, after, has_delimiter):
        for key in sorted(self.children.get(prefix, ())):
            if key.endswith("/") and has_delimiter:
                yield f"<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>"
            elif key.endswith("/"):
                yield from self.entries(key, after, False)
            elif key > after:
                content, _, written = self.objects[key]
                at = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(written))
                yield f"<Contents><Key>{key}</Key><Size>{len(content)}</Size><LastModified>{at}</LastModified></Contents>"


async def main() -> None:
    """Serves until the input ends."""
    with tempfile.TemporaryDirectory() as credentials:
        store = await Bucket().start(credentials)
        print(store["endpoint"], "bucket test test", flush=True)
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(main())
