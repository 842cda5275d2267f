package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

var levels = map[string]domicile.ReadLevel{
	"strong": domicile.ReadStrong, "session": domicile.ReadSession,
	"bounded": domicile.ReadBounded, "nearest": domicile.ReadNearest,
}

func (r *request) options() (opts []domicile.Option) {
	all := map[string]domicile.Option{
		"timeout_ms":       domicile.Timeout(r.millis("timeout_ms")),
		"read":             domicile.Level(levels[r.fields["read"]]),
		"staleness_max_ms": domicile.MaxStaleness(r.millis("staleness_max_ms")),
		"session":          domicile.InSession(r.session()),
		"policy":           domicile.RequirePolicy(r.fields["policy"]),
		"ttl_ms":           domicile.TTL(r.millis("ttl_ms")),
		"expires_at_ms":    domicile.ExpiresAt(time.UnixMilli(int64(r.number("expires_at_ms")))),
		"traceparent":      domicile.Traceparent(r.fields["traceparent"]),
		"written_for":      domicile.WrittenFor(r.fields["written_for"]),
		"read_for":         domicile.ReadFor(r.fields["read_for"]),
		"require_home":     domicile.RequireHome(r.fields["require_home"]),
		"index":            domicile.Index(),
		"home":             domicile.Home(r.fields["home"]),
	}
	if r.fields["ttl_ms"] == "none" {
		all["ttl_ms"] = domicile.NoExpiry()
	}
	for name, option := range all {
		if r.has(name) {
			opts = append(opts, option)
		}
	}
	return opts
}

func (r *request) session() *domicile.Session {
	return lookup[*domicile.Session](&sessions, r.fields["session"])
}

func (r *request) watch() *domicile.Watcher {
	return lookup[*domicile.Watcher](&watches, r.fields["watch"])
}

func (r *request) run(c *domicile.Client, opts []domicile.Option) error {
	ctx, key, subject, to := r.ctx, r.key("key"), r.key("subject"), r.fields["to"]
	switch r.operation {
	case "connect":
		return r.connect()
	case "renew":
		return c.Renew(ctx, r.bytes("ca_pem"), r.bytes("cert_pem"), r.bytes("key_pem"))
	case "close":
		return c.Close()
	case "stats":
		stats, err := c.Stats()
		for name, value := range stats {
			r.set(name, value)
		}
		return err
	case "cancel":
		if cancel := lookup[context.CancelFunc](&cancels, r.fields["request"]); cancel != nil {
			cancel()
		}
		return nil
	case "get":
		return r.value(c.Get(ctx, key, opts...))
	case "get_entry":
		return r.entry(c.GetEntry(ctx, key, opts...))
	case "get_many":
		return r.entries(c.GetMany(ctx, unhexKeys(r.list("keys")), opts...))
	case "put":
		return r.written(c.Put(ctx, key, r.bytes("value"), opts...))
	case "cas":
		return r.written(c.CompareAndSet(ctx, key, r.number("version"), r.bytes("value"), opts...))
	case "add":
		return r.add(c, key, opts)
	case "delete":
		result, err := c.Delete(ctx, key, opts...)
		r.set("existed", bit(result.Existed))
		return err
	case "transaction":
		return r.transaction(c, opts)
	case "session_new":
		sessions.Store(r.fields["session"], new(domicile.Session))
		fallthrough
	case "session_merge":
		return r.session().Merge(r.bytes("token"))
	case "session_token":
		token, err := r.session().Token()
		r.setHex("token", token)
		return err
	case "watch_open":
		watcher, err := c.Watch(r.key("prefix"), r.bytes("token"), opts...)
		watches.Store(r.fields["watch"], watcher)
		return err
	case "watch_next":
		return r.event(r.watch().Next(ctx))
	case "watch_close":
		return r.watch().Close()
	case "upload":
		return r.upload(c.Upload(ctx, key, opts...))
	case "download":
		return r.download(c.Download(ctx, key, opts...))
	case "erase":
		return r.receipt(c.Erase(ctx, key, r.eraseFlags(), opts...))
	case "subject_set":
		return r.subject(c.SetSubject(ctx, subject, to, opts...))
	case "subject_set_many":
		return r.setSubjects(c, opts)
	case "subject_get":
		state, err := c.GetSubject(ctx, subject, opts...)
		return r.subject(state, allowAbsent(err))
	case "subject_wait":
		state, err := c.WaitSubject(ctx, subject, opts...)
		return r.subject(state, allowAbsent(err))
	case "subject_move":
		return r.subject(c.MoveSubject(ctx, subject, to, opts...))
	case "subject_erase":
		return r.subject(c.EraseSubject(ctx, subject, opts...))
	case "subject_hold":
		hold := domicile.Hold{Reason: r.fields["reason"], Preserve: r.number("preserve") == 1}
		if r.has("until_ms") {
			hold.Until = time.UnixMilli(int64(r.number("until_ms")))
		}
		id, err := c.HoldSubject(ctx, subject, hold, opts...)
		r.set("version", id)
		return err
	case "subject_release":
		return c.ReleaseSubject(ctx, subject, r.number("version"), opts...)
	case "subject_holds":
		holds, err := c.SubjectHolds(ctx, subject, opts...)
		r.setHex("holds", holds)
		return err
	case "subject_receipt":
		return r.receipt(c.SubjectReceipt(ctx, subject, to, opts...))
	}
	return r.runListing(c, opts)
}

func allowAbsent(err error) error {
	if errors.Is(err, domicile.ErrNotFound) {
		return nil
	}
	return err
}

func unhexKeys(texts []string) (keys []string) {
	for _, text := range texts {
		keys = append(keys, string(unhex(text)))
	}
	return keys
}

func (r *request) connect() error {
	client, err := domicile.Connect(r.ctx, domicile.Config{
		Endpoints: r.list("endpoints"), Region: r.fields["region"],
		CAFile: r.fields["ca_file"], CertFile: r.fields["cert_file"], KeyFile: r.fields["key_file"],
		CAPEM: r.bytes("ca_pem"), CertPEM: r.bytes("cert_pem"), KeyPEM: r.bytes("key_pem"),
		ConnectTimeout: r.millis("connect_timeout_ms"), Wait: r.number("wait") == 1,
		Timeout: r.millis("timeout_ms"), MaxInFlight: uint32(r.number("in_flight_max")),
	})
	if err == nil {
		clients.Store(r.fields["client"], client)
	}
	return err
}

func (r *request) eraseFlags() (flags domicile.EraseFlags) {
	if r.number("prefix") == 1 {
		flags |= domicile.ErasePrefix
	}
	if r.number("no_wait") == 1 {
		flags |= domicile.EraseNoWait
	}
	return flags
}

func (r *request) value(value []byte, err error) error {
	r.set("value", hexOrAbsent(value))
	return allowAbsent(err)
}

func (r *request) entry(entry domicile.Entry, err error) error {
	if err == nil {
		if entry.ExpiresAt.IsZero() {
			entry.ExpiresAt = time.UnixMilli(0)
		}
		r.set("version", entry.Version)
		r.set("expires_at_ms", entry.ExpiresAt.UnixMilli())
		r.set("staleness_ms", entry.Staleness.Milliseconds())
		r.set("served_by", entry.ServedBy)
	}
	return r.value(entry.Value, err)
}

func (r *request) entries(entries []domicile.Entry, err error) error {
	var rows []string
	for _, entry := range entries {
		rows = append(rows, fmt.Sprintf("%s:%d", hexOrAbsent(entry.Value), entry.Version))
	}
	r.set("rows", strings.Join(rows, ","))
	return err
}

func (r *request) written(result domicile.WriteResult, err error) error {
	if err == nil {
		r.set("version", result.Version)
	}
	return err
}

func (r *request) receipt(receipt []byte, err error) error {
	if err == nil {
		r.setHex("receipt", receipt)
	}
	return err
}

func (r *request) subject(subject domicile.Subject, err error) error {
	r.set("home", subject.Home)
	r.set("destination", subject.Destination)
	r.set("state", subject.State)
	return err
}

func (r *request) event(event domicile.Event, err error) error {
	if err != nil {
		return err
	}
	r.setHex("token", r.watch().Token())
	switch {
	case event.Gap:
		r.set("event", "gap")
		return nil
	case event.Exists:
		r.set("event", "put")
		r.set("value", hexOrAbsent(event.Value))
	default:
		r.set("event", "gone")
	}
	r.setHex("key", []byte(event.Key))
	r.set("version", event.Version)
	return nil
}

func (r *request) upload(upload *domicile.Upload, err error) error {
	if err != nil {
		return err
	}
	defer upload.Abort()
	if r.has("version") {
		upload.Expect(r.number("version"))
	}
	chunk := r.bytes("chunk")
	for left := r.number("count"); left > 0 && err == nil; left-- {
		_, err = upload.Write(chunk)
	}
	if err != nil || r.number("abort") == 1 {
		return err
	}
	return r.written(upload.Commit())
}

func (r *request) download(download *domicile.Download, err error) error {
	if err != nil {
		return err
	}
	defer download.Close()
	if _, err := download.Seek(int64(r.number("offset")), io.SeekStart); err != nil {
		return err
	}
	var source io.Reader = download
	if r.has("length") {
		source = io.LimitReader(download, int64(r.number("length")))
	}
	digest := sha256.New()
	size, err := io.Copy(digest, source)
	r.set("size", size)
	r.setHex("sha256", digest.Sum(nil))
	return err
}

func (r *request) setSubjects(c *domicile.Client, opts []domicile.Option) error {
	var rows []domicile.SubjectHome
	for _, row := range r.list("rows") {
		subject, policy, _ := strings.Cut(row, ":")
		rows = append(rows, domicile.SubjectHome{Subject: string(unhex(subject)), Policy: policy})
	}
	results, err := c.SetSubjects(r.ctx, rows, opts...)
	var names []string
	for _, result := range results {
		names = append(names, statusName(result))
	}
	r.set("rows", strings.Join(names, ","))
	return err
}

func (r *request) transaction(c *domicile.Client, opts []domicile.Option) error {
	var reads []string
	attempts := 0
	_, err := c.Transaction(r.ctx, func(txn *domicile.Txn) error {
		attempts++
		reads = nil
		for _, step := range r.list("steps") {
			parts := strings.Split(step, ":")
			if parts[0] == "interfere" && attempts > 1 {
				continue
			}
			values, err := r.step(c, txn, parts[0], parts[1:])
			if err != nil {
				return err
			}
			for _, value := range values {
				reads = append(reads, hexOrAbsent(value))
			}
		}
		return nil
	}, opts...)
	r.set("attempts", attempts)
	r.set("reads", strings.Join(reads, ","))
	return err
}

func (r *request) add(c *domicile.Client, key string, opts []domicile.Option) (err error) {
	signed := func(name string) int64 { return must(strconv.ParseInt(r.fields[name], 10, 64)) }
	var sum int64
	if r.has("max") {
		sum, err = c.AddWithin(r.ctx, key, signed("amount"), signed("min"), signed("max"), opts...)
	} else {
		sum, err = c.Add(r.ctx, key, signed("amount"), opts...)
	}
	if err == nil {
		r.set("counter", sum)
	}
	return err
}

func integer(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }

func rangeStep(txn *domicile.Txn, action string, args []string) (reads [][]byte, err error) {
	keys := domicile.Range{
		Prefix: string(unhex(args[0])), Start: string(unhex(args[1])), End: string(unhex(args[2])),
		Limit: uint32(integer(args[3])), Reverse: args[4] == "1", KeysOnly: args[5] == "1",
	}
	if action == "delete_prefix" {
		count, err := txn.DeletePrefix(keys)
		return [][]byte{[]byte(strconv.Itoa(count))}, err
	}
	entries, err := txn.Scan(keys)
	for _, entry := range entries {
		if entry.Exists {
			reads = append(reads, append([]byte(entry.Key+"="), entry.Value...))
		}
	}
	return reads, err
}

// step returns the values that it read.
func (r *request) step(c *domicile.Client, txn *domicile.Txn, action string, args []string) ([][]byte, error) {
	switch action {
	case "throw":
		return nil, errors.New("the transaction function failed")
	case "get_many":
		return txn.GetMany(unhexKeys(args)...)
	case "scan", "delete_prefix":
		return rangeStep(txn, action, args)
	}
	switch key := string(unhex(args[0])); action {
	case "get", "append":
		value, err := txn.Get(key)
		if err = allowAbsent(err); err == nil && action == "append" {
			err = txn.Put(key, append(value, unhex(args[1])...))
		}
		return [][]byte{value}, err
	case "put":
		return nil, txn.Put(key, unhex(args[1]))
	case "delete":
		return nil, txn.Delete(key)
	case "add":
		if len(args) == 4 {
			return nil, txn.AddWithin(key, integer(args[1]), integer(args[2]), integer(args[3]))
		}
		return nil, txn.Add(key, integer(args[1]))
	case "keep":
		return nil, txn.PutKeepTTL(key, unhex(args[1]))
	case "alias_set":
		if len(args) == 3 {
			expiresAt := time.UnixMilli(must(strconv.ParseInt(args[2], 10, 64)))
			return nil, txn.SetAliasExpiring(key, string(unhex(args[1])), expiresAt)
		}
		return nil, txn.SetAlias(key, string(unhex(args[1])))
	case "alias_delete":
		return nil, txn.DeleteAlias(key, string(unhex(args[1])))
	case "expect":
		return nil, txn.Expect(key, must(strconv.ParseUint(args[1], 10, 64)))
	case "interfere", "contend":
		_, err := c.Put(r.ctx, key, unhex(args[1]))
		return nil, err
	}
	return nil, fmt.Errorf("unknown step %s", action)
}
