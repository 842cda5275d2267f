// The load generator for Valkey. The first of -endpoints is the primary, and the others are its replicas. A put is a SET
// and a WAITAOF in one write. Needs golang-github-gomodule-redigo-dev.
package main

import (
	"context"
	"fmt"
	"strings"

	"../load"
	"github.com/gomodule/redigo/redis"
)

func dial(settings *load.Settings) (redis.Conn, error) {
	return redis.Dial("tcp", settings.Endpoints[0], redis.DialUseTLS(true), redis.DialTLSConfig(settings.TLS),
		redis.DialReadTimeout(2*load.Timeout))
}

// put succeeds if the primary and the given number of replicas have synced the value to their append-only files.
func put(connection redis.Conn, key string, value []byte, replicas int) error {
	if err := connection.Send("SET", key, value); err != nil {
		return err
	}
	// Do also reads the reply to the SET, and returns its error if it has one.
	synced, err := redis.Ints(connection.Do("WAITAOF", 1, replicas, load.Timeout.Milliseconds()))
	if err != nil {
		return err
	}
	// A WAITAOF that times out is not an error reply: it returns the counts that it reached.
	if len(synced) != 2 || synced[0] != 1 || synced[1] < replicas {
		return fmt.Errorf("WAITAOF returned %v for %s; expected 1 primary and at least %d replicas", synced, key, replicas)
	}
	return nil
}

// checkReplicas succeeds if every replica is online and syncs what it receives.
func checkReplicas(settings *load.Settings) error {
	connection, err := dial(settings)
	if err != nil {
		return err
	}
	defer connection.Close()
	info, err := redis.String(connection.Do("INFO", "replication"))
	if err != nil {
		return err
	}
	replicas := len(settings.Endpoints) - 1
	if online := strings.Count(info, "state=online"); online != replicas {
		return fmt.Errorf("%d of %d replicas are online", online, replicas)
	}
	return put(connection, "ready", nil, replicas)
}

// promptReplicas keeps the primary asking its replicas for their synced offsets. A replica answers the request that
// follows a write before it has synced that write, and then stays silent until the next request or for up to a second.
// Without these requests, clients that all wait in WAITAOF would measure that timer. PUBLISH is replicated but not
// written to the append-only file, so it gives WAIT something to wait for without causing an fsync.
func promptReplicas(connection redis.Conn) {
	for {
		load.Check(connection.Send("PUBLISH", "prompt", ""))
		_, err := connection.Do("WAIT", 1, load.Timeout.Milliseconds())
		load.Check(err)
	}
}

func main() {
	settings := load.ParseFlags()
	load.Await("the replicas", func() error { return checkReplicas(settings) })
	prompter, err := dial(settings)
	load.Check(err)
	go promptReplicas(prompter)
	replicas := len(settings.Endpoints) / 2 // With the primary, a majority.
	settings.Run(func(int) load.Operation {
		connection, err := dial(settings)
		load.Check(err)
		return func(_ context.Context, key string, value []byte) error { return put(connection, key, value, replicas) }
	})
}
