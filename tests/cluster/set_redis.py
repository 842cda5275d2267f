#!/usr/bin/env python3
"""Clients of the Redis port send pipelines of SETs, through every node, until FILE is there. usage: set_redis.py FILE URL...

Each key has one writer, which gives it rising numbers, through one node after the other, and reads it before it writes again
and in the end. It must hold the number that was acknowledged last, or one whose answer was lost and that was not seen yet:
such a write may come late, but once. Errors are excused only when FILE.faults is there. FILE.rounds grows by a byte a round."""
import collections, concurrent.futures, os, socket, sys, time

WRITERS, KEYS = 3, 200  # keys of each
stop, urls = sys.argv[1], sys.argv[2:]


def ask(url, commands):  # an answer for each
    host, port = url.removeprefix("redis://").rsplit(":", 1)
    answers, missing = [], "-CLUSTERDOWN no connection"
    try:
        with socket.create_connection((host, int(port)), 30) as connection, connection.makefile() as lines:
            missing = "-UNCERTAIN the connection broke"
            connection.sendall("".join(command + "\r\n" for command in commands).encode())
            while len(answers) < len(commands) and (line := lines.readline()).endswith("\n"):
                if line[0] != "$" or line == "$-1\n":
                    answers.append(line.strip())
    except OSError:
        pass
    return answers + [missing] * (len(commands) - len(answers))


class Writer:
    def __init__(self, number):
        self.round = number
        self.keys = [f"{'mv' if i % 2 else 'stay'}/{number}/{i}" for i in range(KEYS)]
        self.value = dict.fromkeys(self.keys, "$-1")
        self.doubtful = {key: set() for key in self.keys}
        self.answers, self.problems, self.slowest = collections.Counter(), [], 0

    def error(self, key, answer, excused):
        if not excused or not answer.startswith(("-UNCERTAIN", "-CLUSTERDOWN", "-BUSY")):
            self.problems.append(f"{key}: {answer}")

    def write(self, url):
        began, values = time.monotonic(), [f"{key}={self.round}" for key in self.keys]
        answers = ask(url, [f"SET {key} {value}" for key, value in zip(self.keys, values)])
        self.slowest = max(self.slowest, time.monotonic() - began)
        for key, value, answer in zip(self.keys, values, answers):
            self.answers[answer.split()[0]] += 1
            if answer == "+OK":
                self.value[key] = value
                continue
            self.error(key, answer, os.path.exists(stop + ".faults"))
            if answer.startswith("-UNCERTAIN"):
                self.doubtful[key].add(value)

    def read(self, url, last=False):
        for key, answer in zip(self.keys, ask(url, [f"GET {key}" for key in self.keys])):
            if answer.startswith("-"):
                self.error(key, answer, not last and os.path.exists(stop + ".faults"))
            elif answer in self.doubtful[key]:
                self.doubtful[key].remove(answer)
                self.value[key] = answer
            elif answer != self.value[key]:
                self.problems.append(f"{key} is {answer} after {self.value[key]}")

    def run(self):
        while not os.path.exists(stop):
            self.write(urls[self.round % len(urls)])
            self.round += 1
            self.read(urls[self.round % len(urls)])
            with open(stop + ".rounds", "a") as rounds:
                rounds.write(".")
            time.sleep(0.03)  # leaves the nodes some of a small machine
        for url in urls:
            self.read(url, last=True)


writers = [Writer(number) for number in range(WRITERS)]
with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
    list(pool.map(Writer.run, writers))
answers = sum((writer.answers for writer in writers), collections.Counter())
print("| SET:", ", ".join(f"{count} {answer}" for answer, count in answers.most_common()),
      f"(the slowest pipeline: {max(writer.slowest for writer in writers) * 1000:.0f} ms)")
if problems := [problem for writer in writers for problem in writer.problems]:
    sys.exit(f"{len(problems)} wrong answers: " + "; ".join(problems[:3]))
