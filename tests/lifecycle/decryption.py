"""Decrypts a node's files without the product's code, as docs/internals/encryption.md describes them.

Otherwise the model's searches of an encrypting node would find nothing, whatever it held.
"""
import struct
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap

ENVELOPE = struct.Struct("<4sII16sI")
ENVELOPE_MAGIC = b"\xd0EN\x01"
FILE_MAGIC, FILE_HEADER_SIZE = b"DOMCRYP\n", 96
KEY_ENTRY = struct.Struct("<IIQQ56s")


def counter_mode(key: bytes, nonce: bytes, data: bytes) -> bytes:
    return bytes(Cipher(algorithms.AES(key), modes.CTR(nonce)).decryptor().update(data))


def unwrap_with_any(outer_keys: list[bytes], wrapped: bytes) -> bytes:
    for outer_key in outer_keys:
        try:
            return bytes(aes_key_unwrap(outer_key, wrapped))
        except InvalidUnwrap:
            continue
    raise ValueError("no outer key unwraps a root key")


class Decryptor:
    """Remembers every data key that it has seen, so it can read more than the node can."""

    def __init__(self) -> None:
        self.outer_keys: list[bytes] = []
        self.data_keys: dict[int, bytes] = {}

    def learn_keys(self, data_directory: Path) -> None:
        try:
            table = (data_directory / "DATA_KEYS").read_bytes()
        except FileNotFoundError:
            return
        root_count, key_count = struct.unpack_from("<II", table, 12)
        roots, at = {}, 24
        for _ in range(root_count):
            root, _, name_size = struct.unpack_from("<IQI", table, at)
            at += 16 + name_size
            wrapped_size, = struct.unpack_from("<I", table, at)
            # The first byte says that the outer key is a file.
            roots[root] = unwrap_with_any(self.outer_keys, table[at + 5:at + 4 + wrapped_size])
            at += 4 + wrapped_size + 24
        for key, root, _, _, wrapped in KEY_ENTRY.iter_unpack(table[at:at + key_count * KEY_ENTRY.size]):
            self.data_keys[key] = bytes(aes_key_unwrap(roots[root], wrapped))[:32]

    def open_envelope(self, data: bytes, at: int) -> bytes | None:
        _, key, size, nonce, _ = ENVELOPE.unpack_from(data, at)
        start = at + ENVELOPE.size
        return counter_mode(self.data_keys[key], nonce, data[start:start + size]) if key in self.data_keys else None

    def plain_texts(self, data: bytes) -> Iterator[bytes]:
        """Everything that is encrypted in a file's bytes."""
        if data.startswith(FILE_MAGIC) and len(data) > FILE_HEADER_SIZE:
            if file_key := self.open_envelope(data, len(FILE_MAGIC)):
                yield counter_mode(file_key, bytes(16), data[FILE_HEADER_SIZE:])
            return
        at = data.find(ENVELOPE_MAGIC)
        while 0 <= at <= len(data) - ENVELOPE.size:
            if text := self.open_envelope(data, at):
                yield text
            at = data.find(ENVELOPE_MAGIC, at + 1)
