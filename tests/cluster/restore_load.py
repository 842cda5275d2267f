"""Writes eu/seq/N and seq/N in turn through a Redis port, each after the last was acknowledged, until a file appears.
A consistent backup therefore holds an unbroken run of them. Usage: restore_load.py URL STOP_FILE"""
import os
import socket
import sys
import time

host, port = sys.argv[1].removeprefix("redis://").rsplit(":", 1)
with socket.create_connection((host, int(port)), 60) as connection:
    replies = connection.makefile("rb")
    number = 0
    while not os.path.exists(sys.argv[2]):
        connection.sendall(f"SET {'eu/' * (number % 2)}seq/{number} EUCANARY\r\n".encode() if number % 2 else
                           f"SET seq/{number} public\r\n".encode())
        number += replies.readline() == b"+OK\r\n"
        time.sleep(0.002)
