"""Stands in for `aws` or `gcloud`, and accepts only the calls that deploy/kms/domicile-kms should make.

usage: kms_mock.py TOOL ARGUMENT...

With MOCK_ERROR set, it prints that to standard error and exits with MOCK_STATUS.
"""
import base64
import os
import sys

tool, *words = sys.argv[1:]
data = sys.stdin.buffer.read()
if "MOCK_ERROR" in os.environ:
    print(os.environ["MOCK_ERROR"], file=sys.stderr)
    sys.exit(int(os.environ["MOCK_STATUS"]))
print("WARNING: a newer version is available", file=sys.stderr)


def flag(name: str) -> str:
    return words[words.index(name) + 1]


def transform(text: bytes, key: str) -> bytes:
    """Encrypts or decrypts. The ciphertext includes a NUL and ends with a line break, which a shell could lose."""
    head, tail = b"\0" + key.encode(), b"\n"
    if "encrypt" in words:
        return head + bytes(byte ^ 0x5a for byte in text) + tail
    assert "decrypt" in words and text.startswith(head) and text.endswith(tail), "another key"
    return bytes(byte ^ 0x5a for byte in text[len(head):-1])


if tool == "aws":
    source, field = ("--plaintext", "CiphertextBlob") if "encrypt" in words else ("--ciphertext-blob", "Plaintext")
    assert (words[0], flag(source), flag("--query"), flag("--output")) == ("kms", "fileb:///dev/stdin", field, "text")
    print(base64.b64encode(transform(data, flag("--key-id") + flag("--region"))).decode())
else:
    assert (words[0], flag("--plaintext-file"), flag("--ciphertext-file")) == ("kms", "-", "-")
    assert os.environ["CLOUDSDK_CORE_DISABLE_FILE_LOGGING"] == "true"
    sys.stdout.buffer.write(transform(data, flag("--key")))
